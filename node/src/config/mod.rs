//! The settings of `node serve`: flags win over the environment, that over the file, that over the defaults.

mod amount;
mod check;
mod images;
mod input;
mod root;
mod seconds;
mod security;
mod telemetry;
mod warnings;

pub use amount::{ByteCount, Secret};
pub use check::{ConfigError, EtcdSettings, RegistrySettings, Settings};
pub use input::{LogFormat, SettingsInput};
pub use node_objects::{HookHosts, ImageSettings};
pub use node_tls::{AcmeSettings, CertificateFiles, PeerTlsMode};
pub use security::{ClientTls, Secrets, Security};
pub(crate) use security::{access_warning, is_dns_name};
pub use telemetry::{Otlp, Telemetry};
pub(crate) use warnings::{unknown_variables, warnings};
