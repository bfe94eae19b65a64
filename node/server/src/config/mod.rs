//! The settings of `node serve`: flags win over the environment, that over the file, that over the defaults.

mod amount;
mod check;
mod encryption;
mod images;
mod input;
mod machine;
mod minio;
mod minio_openid;
mod repair;
mod root;
mod seconds;
mod security;
mod telemetry;
mod warnings;

pub use amount::{ByteCount, Secret};
pub use check::{ConfigError, EtcdSettings, RegistrySettings, Settings, fault_in_file};
pub use encryption::read_keys;
pub use input::{LogFormat, SettingsInput};
pub use machine::MachineSettings;
pub use minio::MinioServer;
pub use node_objects::{HookHosts, ImageSettings};
pub use node_tls::{AcmeSettings, CertificateFiles, PeerTlsMode};
pub use repair::RepairSettings;
pub(crate) use security::access_warning;
pub use security::{ClientTls, Secrets, Security};
#[doc(hidden)]
pub use security::{PRIVATE_CA, is_dns_name, random_secret};
pub use telemetry::{Otlp, Telemetry};
#[doc(hidden)]
pub use warnings::{unknown_variables, warnings};
