//! `holdfast server`: MinIO's command line and variables, translated into the settings of `serve`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use clap::{Args as _, FromArgMatches as _};
use http::HeaderValue;
use node_objects::{HookTarget, HookTargets, InitialBucket};

use super::check::{ConfigError, read_file, wrong};
use super::root::{PASSWORD_FILE, SECRET_FILE, own_secret, secret_in, unlocked};
use super::{LogFormat, Secret, Settings, SettingsInput, random_secret};
use crate::store::IDENTITY_FILE;

/// In each given folder, whose other subfolders name buckets.
const OWN_FOLDER: &str = ".holdfast";
const STATE_FOLDER: &str = ".holdfast-state";
const DEFAULT_CREDENTIAL: &str = "minioadmin";
const FOLDERS_MAX: usize = 32;
/// Starts of variables that promise a protection or a delivery, with the value that asks for nothing, and a remedy.
const UNSUPPORTED: [(&str, &str, &str); 14] = [
    ("KMS_", "off", "unset it, and use HOLDFAST_ENCRYPTION_KEY_FILE"),
    ("SSE_", "off", "unset it, and use HOLDFAST_ENCRYPTION_KEY_FILE"),
    ("IDENTITY_", "off", "see `holdfast issuer set`"),
    ("POLICY_PLUGIN_", "off", "use policies"),
    ("POLICY_OPA_", "off", "use policies"),
    ("NOTIFY_", "off", "only webhooks with an endpoint and a token are"),
    ("AUDIT_", "off", "set HOLDFAST_ACCESS_LOG"),
    ("LOGGER_", "off", "collect the standard error"),
    ("LAMBDA_", "off", "see docs/minio.md"),
    ("ETCD_", "off", "see docs/deployment.md"),
    ("DISTRIBUTED_", "no", "see docs/deployment.md"),
    ("WORM", "off", "use Object Lock"),
    ("API_ROOT_ACCESS", "on", "choose a strong password"),
    ("CONFIG=", "", "give flags and variables"),
];

/// What `server` takes. The variables of `serve` apply too.
#[derive(clap::Args, Clone, Debug)]
pub struct MinioServer {
    /// One directory for each disk, or ranges such as /data{1...4} [default: MINIO_VOLUMES]
    #[arg(value_name = "DIR")]
    folders: Vec<String>,
    /// Where S3, the native API and the console listen [default: :9000]
    #[arg(long, value_name = "[HOST]:PORT")]
    address: Option<String>,
    /// A second address with the same services
    #[arg(long, value_name = "[HOST]:PORT")]
    console_address: Option<String>,
    /// Serve TLS if this directory has public.crt and private.key [default: ~/.minio/certs]
    #[arg(long, short = 'S', value_name = "DIR")]
    certs_dir: Option<PathBuf>,
    /// As --certs-dir DIR/certs
    #[arg(long, short = 'C', value_name = "DIR", hide = true)]
    config_dir: Option<PathBuf>,
    /// Log only warnings and errors
    #[arg(long, short)]
    quiet: bool,
    /// Log as JSON
    #[arg(long)]
    json: bool,
    /// As always: the log has no credentials
    #[arg(long, hide = true)]
    anonymous: bool,
}

/// The `MINIO_` variables that have a value and are not used yet, without that prefix.
struct Variables(BTreeMap<String, String>);

impl MinioServer {
    /// With the variables of this process.
    pub fn resolve(self) -> Result<Settings, ConfigError> {
        let mut variables = Variables::read()?;
        let folders = self.folders(&mut variables)?;
        let (mut input, hook_targets) = (self.input(&folders, &mut variables)?, variables.hook_targets()?);
        let console = self.console_address.or(variables.address("CONSOLE_ADDRESS", "CONSOLE_PORT_NUMBER"));
        let has_console = variables.take(&["BROWSER"]).is_none_or(|it| it != "off");
        let region =
            variables.take(&["SITE_REGION", "REGION", "REGION_NAME"]).filter(|region| region != "us-east-1");
        let origins = variables
            .take(&["API_CORS_ALLOW_ORIGIN"])
            .map(|list| unquoted(&list).split(',').map(|it| it.trim().to_owned()).collect());
        let mut warnings = Vec::new();
        let buckets =
            buckets(&variables.take(&["DEFAULT_BUCKETS"]).unwrap_or_default(), &folders[0], &mut warnings)?;
        warnings.extend(variables.finish()?);
        share_secret(&mut input)?;
        let mut settings = Settings::resolve(input)?;
        let Settings { security, machine, .. } = &mut settings;
        if !security.is_enforced {
            return Err(wrong(
                "`holdfast server` always enforces access: set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD, and no HOLDFAST_ACCESS",
            ));
        }
        security.buckets.extend(buckets);
        security.s3.cors_origins = origins;
        (security.hook_targets, security.s3.region, security.s3.is_minio) = (hook_targets, region, true);
        (machine.console_listen, machine.warnings) =
            (console.filter(|_| has_console).as_deref().map(with_host), warnings);
        Ok(settings)
    }

    fn folders(&self, variables: &mut Variables) -> Result<Vec<PathBuf>, ConfigError> {
        let (listed, mut folders) = (variables.take(&["VOLUMES"]).unwrap_or_default(), Vec::new());
        let listed = listed.split_whitespace().filter(|_| self.folders.is_empty());
        self.folders
            .iter()
            .map(String::as_str)
            .chain(listed)
            .try_for_each(|text| expand(text, &mut folders))?;
        match folders.iter().find(|folder| folder.join(".minio.sys").exists()) {
            Some(folder) => Err(wrong(format!(
                "{folder:?} holds MinIO's data (.minio.sys), which Holdfast cannot read: give a new directory, and copy the objects as docs/minio.md shows"
            ))),
            None if folders.is_empty() => Err(wrong("give a directory, as in `holdfast server /data`")),
            None => Ok(folders),
        }
    }

    fn input(&self, folders: &[PathBuf], variables: &mut Variables) -> Result<SettingsInput, ConfigError> {
        let matches = SettingsInput::augment_args(clap::Command::new("server")).get_matches_from(["server"]);
        let mut own = SettingsInput::from_arg_matches(&matches).map_err(|error| wrong(error.to_string()))?;
        if let Some(path) = own.config.take() {
            own = own.or(read_file(&path)?);
        }
        // The image's default is for a cluster.
        own.peer_listen.take_if(|address| address.starts_with("0.0.0.0:") && own.peer_advertise.is_none());
        let address = self.address.clone().or(variables.address("ADDRESS", "API_PORT_NUMBER"));
        let client_listen = with_host(address.as_deref().unwrap_or(":9000"));
        let certs = self
            .certs_dir
            .clone()
            .or(self.config_dir.as_ref().map(|folder| folder.join("certs")))
            .or(std::env::home_dir().map(|home| home.join(".minio/certs")))
            .filter(|folder| folder.join("public.crt").exists());
        let scheme = if certs.is_some() || own.tls_cert.is_some() { "https" } else { "http" };
        if variables.take(&["SCHEME"]).is_some_and(|asked| asked == "https" && asked != scheme) {
            return Err(wrong("MINIO_SCHEME is https: give --certs-dir with public.crt and private.key"));
        }
        let port = ["0.0.0.0:", "[::]:"].iter().find_map(|any| client_listen.strip_prefix(any));
        let (has_one, data) =
            (folders.len() == 1, Vec::from_iter(folders.iter().map(|folder| data_in(folder))));
        let has_own_root = [&own.root_user_file, &own.root_password_file, &own.secrets_file]
            .iter()
            .any(|file| file.is_some())
            || own.root_user.is_some()
            || own.root_password.is_some()
            || own.cluster_secret.is_some()
            || data[0].join(PASSWORD_FILE).exists();
        let (user, password) = match (
            variables.secret("ROOT_USER", "ACCESS_KEY")?,
            variables.secret("ROOT_PASSWORD", "SECRET_KEY")?,
        ) {
            (None, None) if !has_own_root => {
                (Some(DEFAULT_CREDENTIAL.to_owned()), Some(DEFAULT_CREDENTIAL.to_owned()))
            }
            (Some(_), None) | (None, Some(_)) => {
                return Err(wrong("MINIO_ROOT_USER and MINIO_ROOT_PASSWORD go together: give both"));
            }
            given => given,
        };
        let defaults = SettingsInput {
            client_advertise: port.map(|port| format!("{scheme}://127.0.0.1:{port}")),
            peer_listen: has_one.then(|| "127.0.0.1:0".to_owned()),
            state_dir: (!has_one).then(|| state_in(folders)),
            allow_shared_device: Some(!has_one && !are_disks(&data)),
            allow_weak_secrets: Some(true),
            s3_sigv2: Some(true),
            ..SettingsInput::default()
        };
        let given = SettingsInput {
            data_dir: has_one.then(|| data[0].clone()),
            data_dirs: (!has_one).then_some(data),
            client_listen: Some(client_listen),
            client_advertise: variables.take(&["SERVER_URL"]),
            root_user: user,
            root_password: password.and_then(|text| text.parse().ok()),
            generate_credentials: Some(false),
            tls_cert: certs.as_ref().map(|folder| folder.join("public.crt")),
            tls_key: certs.map(|folder| folder.join("private.key")),
            s3_domains: variables.take(&["DOMAIN"]).map(|list| list.split(',').map(str::to_owned).collect()),
            log: self.quiet.then(|| "warn".to_owned()),
            log_format: self.json.then_some(LogFormat::Json),
            ..SettingsInput::default()
        };
        Ok(given.or(own).or(defaults))
    }
}

impl Variables {
    fn read() -> Result<Self, ConfigError> {
        let all = std::env::vars_os()
            .map(|(name, value)| [name, value].map(|it| it.to_string_lossy().into_owned()));
        let mut own = BTreeMap::from_iter(
            all.filter_map(|[name, value]| Some((name.strip_prefix("MINIO_")?.to_owned(), value))),
        );
        if let Some(path) = own.remove("CONFIG_ENV_FILE").filter(|path| !path.is_empty()) {
            let text = read("CONFIG_ENV_FILE", path.as_ref())?.replace("\r\n", "\n");
            for (number, line) in (1..)
                .zip(text.split(['\r', '\n']).map(str::trim))
                .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
            {
                let is_name = |(name, _): &(&str, &str)| {
                    name.trim().chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
                };
                let (name, value) =
                    line.trim_start_matches("export").split_once('=').filter(is_name).ok_or_else(|| {
                        wrong(format!("MINIO_CONFIG_ENV_FILE: line {number} is not NAME=VALUE"))
                    })?;
                let pair = name.trim().strip_prefix("MINIO_").zip(Some(value));
                own.extend(
                    pair.map(|(name, value)| (name.trim().to_owned(), unquoted(value.trim()).to_owned())),
                );
            }
        }
        own.retain(|_, value| !value.is_empty());
        Ok(Self(own))
    }

    /// The first of several spellings.
    fn take(&mut self, names: &[&str]) -> Option<String> {
        names.iter().map(|name| self.0.remove(*name)).reduce(Option::or)?
    }

    /// Bitnami's image takes only a port.
    fn address(&mut self, name: &str, of_port: &str) -> Option<String> {
        self.take(&[name]).or(self.take(&[of_port]).map(|port| format!(":{port}")))
    }

    /// As on MinIO, a file wins, and a bare name is one of Docker's secrets.
    fn secret(&mut self, name: &str, older: &str) -> Result<Option<String>, ConfigError> {
        let mut one = |name: &str| {
            let (value, name) = (self.take(&[name]), format!("{name}_FILE"));
            let Some(file) = self.take(&[&name]).map(PathBuf::from) else { return Ok(value) };
            read(
                &name,
                &if file.exists() && !file.is_dir() { file } else { Path::new("/run/secrets").join(file) },
            )
            .map(Some)
        };
        one(name)?.map_or_else(|| one(older), |value| Ok(Some(value)))
    }

    fn hook_targets(&mut self) -> Result<HookTargets, ConfigError> {
        let suffixes = Vec::from_iter(
            self.0.keys().filter_map(|name| Some(name.strip_prefix("NOTIFY_WEBHOOK_ENABLE")?.to_owned())),
        );
        let mut targets = HookTargets::new();
        for suffix in suffixes {
            // Events are always queued on disk.
            let [enable, url, token, ..] =
                ["ENABLE", "ENDPOINT", "AUTH_TOKEN", "QUEUE_DIR", "QUEUE_LIMIT", "COMMENT"]
                    .map(|field| self.take(&[&format!("NOTIFY_WEBHOOK_{field}{suffix}")]));
            let fault = |field: &str, what: &str| {
                wrong(format!("MINIO_NOTIFY_WEBHOOK_{field}{suffix} must be {what}"))
            };
            match unquoted(&enable.unwrap_or_default().to_lowercase()) {
                "on" | "true" | "1" | "enabled" => {}
                "off" | "false" | "0" | "disabled" => continue,
                _ => return Err(fault("ENABLE", "on or off")),
            }
            let url = url
                .filter(|url| url.starts_with("http://") || url.starts_with("https://"))
                .ok_or_else(|| fault("ENDPOINT", "a URL"))?;
            let header = token.map(|token| {
                let text = if token.contains(' ') { token } else { format!("Bearer {token}") };
                HeaderValue::from_bytes(text.as_bytes())
            });
            let mut authorization = header.transpose().map_err(|_| fault("AUTH_TOKEN", "one line"))?;
            authorization.iter_mut().for_each(|value| value.set_sensitive(true));
            targets.insert(
                suffix.strip_prefix('_').unwrap_or("_").to_owned(),
                HookTarget { url, authorization },
            );
        }
        Ok(targets)
    }

    /// A line on those that are left. Apps keep their own `MINIO_BUCKET` and the like in the same file, so an unknown one is no error.
    fn finish(self) -> Result<Option<String>, ConfigError> {
        if let Some(refusal) = super::minio_openid::refusal(&self.0) {
            return Err(wrong(refusal));
        }
        for (name, value) in &self.0 {
            if let Some((.., remedy)) = UNSUPPORTED.iter().find(|(start, idle, _)| {
                format!("{name}=").starts_with(start) && !unquoted(value).eq_ignore_ascii_case(idle)
            }) {
                return Err(wrong(format!("MINIO_{name} is not supported: {remedy}")));
            }
        }
        let names = Vec::from_iter(self.0.keys().map(|name| format!("MINIO_{name}")));
        Ok((!names.is_empty()).then(|| format!("these variables are ignored: {}", names.join(", "))))
    }
}

/// Adds the folders of a text with any number of `{1...4}` or `{01...12}`.
fn expand(text: &str, folders: &mut Vec<PathBuf>) -> Result<(), ConfigError> {
    let fault = || {
        wrong(format!(
            "{text:?}: give at most {FOLDERS_MAX} local directories, or ranges such as /data{{1...4}}. For several machines, see docs/deployment.md"
        ))
    };
    if text.is_empty() || text.contains("://") || folders.len() == FOLDERS_MAX {
        return Err(fault());
    }
    let Some((start, rest)) = text.split_once('{') else {
        folders.push(text.into());
        return Ok(());
    };
    let ((first, last), end) = rest
        .split_once('}')
        .and_then(|(range, end)| Some((range.split_once("...")?, end)))
        .ok_or_else(fault)?;
    let (from, to): (u32, u32) =
        first.parse().ok().zip(last.parse().ok()).filter(|(from, to)| from <= to).ok_or_else(fault)?;
    (from..=to)
        .try_for_each(|number| expand(&format!("{start}{number:0width$}{end}", width = first.len()), folders))
}

/// Start scripts make a bucket with `mkdir /data/NAME`.
fn buckets(
    listed: &str,
    folder: &Path,
    warnings: &mut Vec<String>,
) -> Result<Vec<InitialBucket>, ConfigError> {
    let parse = |text| {
        InitialBucket::of_minio(text)
            .map_err(|why| wrong(format!("MINIO_DEFAULT_BUCKETS has {text:?}: {}", why.message)))
    };
    let mut buckets: Vec<_> =
        listed.split([',', ';', ' ']).filter(|text| !text.is_empty()).map(parse).collect::<Result<_, _>>()?;
    for entry in fs::read_dir(folder).into_iter().flatten().flatten().filter(|_| data_in(folder) != folder) {
        let name = entry.file_name().to_string_lossy().into_owned();
        if let (false, Ok(bucket), Ok(mut files)) =
            (name.contains(':'), name.parse(), fs::read_dir(entry.path()))
        {
            buckets.push(bucket);
            warnings.extend(files.next().map(|_| {
                format!("the files in {:?} are not served: upload them with `mc mirror`", entry.path())
            }));
        }
    }
    Ok(buckets)
}

/// Keeps the cluster's secret on each of several disks, so that any of them may fail.
fn share_secret(input: &mut SettingsInput) -> Result<(), ConfigError> {
    let is_needed = input.cluster_secret.is_none()
        && input.secrets_file.is_none()
        && input.etcd.is_none()
        && input.registry_dir.is_none();
    let Some(folders) = input.data_dirs.clone().filter(|_| is_needed) else { return Ok(()) };
    let keys = super::encryption::load(input)?;
    let stored = |folder: &PathBuf| {
        secret_in(&*unlocked(folder, keys.as_ref()).ok()?.open(SECRET_FILE, false).ok()?).ok()
    };
    let used = || folders.iter().filter(|folder| folder.join(SECRET_FILE).exists());
    let known = used().filter_map(stored).find(|secret| !secret.reveal().is_empty());
    // Under a wrong encryption key, an empty folder must not get a new secret.
    used().filter(|_| known.is_none()).try_for_each(|folder| unlocked(folder, keys.as_ref()).map(drop))?;
    let Ok(secret) = known.clone().map_or_else(|| random_secret().parse::<Secret>(), Ok);
    input.cluster_secret = Some(secret.clone());
    // Wrong settings leave no file behind.
    Settings::check(input.clone())?;
    folders.iter().try_for_each(|folder| match own_secret(folder, keys.as_ref(), SECRET_FILE, &secret) {
        Err(error) if known.is_none() => Err(error),
        _ => Ok(()),
    })
}

/// It moves on to the next disk with data when its own has failed.
fn state_in(folders: &[PathBuf]) -> PathBuf {
    let with_data = || folders.iter().find(|folder| data_in(folder).join(IDENTITY_FILE).exists());
    folders
        .iter()
        .rfind(|folder| folder.join(STATE_FOLDER).is_dir())
        .or_else(with_data)
        .unwrap_or(&folders[0])
        .join(STATE_FOLDER)
}

/// Whether the folders with data each have a device. Then one on the root file system is a disk that is not mounted.
fn are_disks(data: &[PathBuf]) -> bool {
    let devices = Vec::from_iter(
        data.iter().filter_map(|folder| Some(folder.join(IDENTITY_FILE).metadata().ok()?.dev())),
    );
    devices.len() > 1 && BTreeSet::from_iter(&devices).len() == devices.len()
}

/// A folder that `serve` has used stays as it is.
fn data_in(folder: &Path) -> PathBuf {
    if folder.join(IDENTITY_FILE).is_file() { folder.to_owned() } else { folder.join(OWN_FOLDER) }
}

fn read(variable: &str, path: &Path) -> Result<String, ConfigError> {
    let text =
        fs::File::open(path).and_then(|file| std::io::read_to_string(std::io::Read::take(file, 1 << 20)));
    let text =
        text.map_err(|error| wrong(format!("MINIO_{variable}: {} cannot be read: {error}", path.display())))?;
    Ok(text.trim_start_matches('\u{feff}').trim().to_owned())
}

fn with_host(address: &str) -> String {
    if address.starts_with(':') { format!("0.0.0.0{address}") } else { address.to_owned() }
}

pub(super) fn unquoted(text: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(text)
}
