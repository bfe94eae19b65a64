//! Settings that are valid but probably not what was meant. They keep their effect: a node may have run with them.

use clap::Args as _;
use holdfast_core::memory::Memory;

use super::{RegistrySettings, Settings, SettingsInput};

/// A smaller capacity most likely lacks its unit.
const CAPACITY_BYTES_MIN: u64 = 1_000_000;
/// The variables that the client commands read.
const CLIENT_VARIABLES: [&str; 8] = [
    "HOLDFAST_CA",
    "HOLDFAST_TOKEN",
    "HOLDFAST_TOKEN_FILE",
    "HOLDFAST_FROM_TOKEN",
    "HOLDFAST_TO_TOKEN",
    "HOLDFAST_ENDPOINT",
    "HOLDFAST_ENDPOINTS_ONLY",
    "HOLDFAST_PUBLIC_URL",
];
/// Edits between a mistyped variable and the one that was meant.
const TYPO_DISTANCE_MAX: usize = 3;

/// One sentence for each. `variables`: the names in the environment.
pub fn warnings(settings: &Settings, variables: impl Iterator<Item = String>) -> Vec<String> {
    let variables = Vec::from_iter(variables);
    let mut warnings = unknown_variables(variables.iter().cloned(), false);
    if settings.security.secrets.is_none()
        && variables
            .iter()
            .any(|name| name.starts_with("MINIO_ROOT_USER") || name.starts_with("MINIO_ACCESS_KEY"))
    {
        warnings.push("MinIO's variables are ignored, so there is no authentication: run `holdfast server`, or set HOLDFAST_ROOT_USER and HOLDFAST_ROOT_PASSWORD".to_owned());
    }
    if let Some(name) = variables
        .iter()
        .find(|name| name.eq_ignore_ascii_case("HTTPS_PROXY") || name.eq_ignore_ascii_case("HTTP_PROXY"))
    {
        warnings.push(format!("{name} is ignored: webhooks, issuers, ACME and traces are reached directly"));
    }
    warnings.extend(super::access_warning(settings));
    warnings.extend(settings.machine.warnings.clone());
    if super::machine::available_bytes() < Memory::BYTES_MIN {
        warnings.push(
            "this process has under 512 MiB of memory: a flood of requests may get it killed".to_owned(),
        );
    }
    if settings.machine.disks.is_empty() {
        warnings.extend(node_env::real::open_folder_warning(&settings.data_dir));
    }
    if settings.registry == RegistrySettings::Alone
        && settings.machine.disks.len() == 2
        && settings.replication == 2
    {
        warnings.push("with two disks, the loss of either stops reads and writes until `holdfast cluster lost`: three disks survive one".to_owned());
    }
    if settings.security.accept_secrets_change {
        warnings.push(
            "accept-secrets-change is meant for one start: with it, a wrong secrets-file goes unnoticed"
                .to_owned(),
        );
    }
    if settings.machine.disks.is_empty() && settings.data_dir.join(".minio.sys").exists() {
        warnings.push("data-dir holds MinIO's files, which are not read: copy the objects through S3. See docs/minio.md".to_owned());
    }
    if settings.security.root.as_ref().is_some_and(|root| !root.is_token()) {
        warnings.push(
            "root-password works only for S3: the CLI and the console need ASCII without spaces".to_owned(),
        );
    }
    let mut folders = vec![("data-dir", &settings.data_dir)];
    match &settings.registry {
        RegistrySettings::Shared(folder) => folders.push(("registry-dir", folder)),
        RegistrySettings::Etcd(etcd) if etcd.identity.is_some() && etcd.ca.is_none() => {
            warnings.push(
                "etcd-cert is ignored and the connection is not encrypted: give https addresses and etcd-ca"
                    .to_owned(),
            );
        }
        _ => {}
    }
    for (name, folder) in
        folders.into_iter().filter(|(_, folder)| folder.to_string_lossy().starts_with(['~', '$']))
    {
        let meant = std::path::absolute(folder).unwrap_or_default();
        warnings
            .push(format!("{name} is {folder:?}: ~ and $ are not expanded, so the directory is {meant:?}"));
    }
    if let Some(capacity @ ..CAPACITY_BYTES_MIN) = settings.capacity {
        warnings.push(format!("capacity is {capacity} bytes: for gigabytes write \"{capacity}G\""));
    }
    warnings
}

/// Warnings for `HOLDFAST_` variables that nothing reads. `typos_only`: only those that resemble a known one.
pub fn unknown_variables(variables: impl Iterator<Item = String>, typos_only: bool) -> Vec<String> {
    let serve = SettingsInput::augment_args(clap::Command::new("serve"));
    let known: Vec<_> =
        serve.get_arguments().filter_map(|flag| flag.get_env()?.to_str()).chain(CLIENT_VARIABLES).collect();
    // Kubernetes sets these for a service named holdfast.
    let is_ours = |name: &String| {
        name.starts_with("HOLDFAST_") && !name.contains("_SERVICE_") && !name.contains("_PORT")
    };
    let warning =
        |name: String| match known.iter().map(|known| (strsim::levenshtein(&name, known), known)).min()? {
            (0, _) => None,
            (..=TYPO_DISTANCE_MAX, meant) => {
                Some(format!("the variable {name:?} is ignored: did you mean {meant}?"))
            }
            _ => (!typos_only).then(|| {
                format!("the variable {name:?} is ignored: `holdfast serve --help` lists the settings")
            }),
        };
    variables.filter(is_ours).filter_map(warning).collect()
}
