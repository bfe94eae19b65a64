//! A secured node from settings alone, without the files of `holdfast init`.

use std::fs;
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;

use node_encryption::OperatorKeys;
use node_env::real::{RealAmbient, RealDisk};
use node_env::{Disk, DiskFile};
use node_objects::{Credentials, InitialBucket};

use super::check::{ConfigError, wrong};
use super::{Secret, SettingsInput};

/// In a standalone node's data folder. The data key cannot follow from the root password, which must be able to change.
pub(super) const SECRET_FILE: &str = "cluster-secret";
pub(super) const PASSWORD_FILE: &str = "root-password";
const BUCKETS_MAX: usize = 1000;
/// More than a valid value has.
const FILE_BYTES_MAX: u64 = 4096;

pub(super) fn credentials(
    input: &SettingsInput,
    is_exposed: bool,
) -> Result<Option<Credentials>, ConfigError> {
    let user = given("root-user", input.root_user.as_deref(), input.root_user_file.as_deref())?;
    let password = given(
        "root-password",
        input.root_password.as_ref().map(Secret::reveal),
        input.root_password_file.as_deref(),
    )?;
    let (user, password) = match (&user, &password) {
        (None, None) => return Ok(None),
        (Some(user), Some(password)) => (user, password),
        _ => return Err(wrong("root-user and root-password go together: give both")),
    };
    let checked =
        Credentials::new(user, password).and_then(|root| root.check_strength(is_exposed).map(|()| root));
    checked.map(Some).map_err(|why| wrong(format!("root-user and root-password: {why}")))
}

fn given(name: &str, value: Option<&str>, file: Option<&Path>) -> Result<Option<String>, ConfigError> {
    let Some(path) = file else { return Ok(value.map(str::to_owned)) };
    if value.is_some() {
        return Err(wrong(format!("give either {name} or {name}-file, not both")));
    }
    let text = fs::File::open(path).and_then(|file| io::read_to_string(file.take(FILE_BYTES_MAX)));
    let text =
        text.map_err(|error| wrong(format!("{name}-file {} cannot be read: {error}", path.display())))?;
    Ok(Some(text.trim_start_matches('\u{feff}').trim().to_owned()))
}

pub(super) fn buckets(input: &SettingsInput) -> Result<Vec<InitialBucket>, ConfigError> {
    let given = input.buckets.iter().flatten().filter(|text| !text.trim().is_empty());
    if given.clone().count() > BUCKETS_MAX {
        return Err(wrong(format!("buckets has more than {BUCKETS_MAX} names")));
    }
    given
        .map(|text| {
            text.parse::<InitialBucket>()
                .map_err(|why| wrong(format!("buckets has {text:?}: {}", why.message)))
        })
        .collect()
}

/// With `generate-credentials`, lets a container start without arguments. Answers whether it has made a password.
pub(super) fn default_credentials(input: &mut SettingsInput) -> Result<bool, ConfigError> {
    if input.generate_credentials != Some(true) {
        return Ok(false);
    }
    if input.etcd.is_none() && input.registry_dir.is_none() {
        let local = |listen: &Option<String>| {
            Some(format!("127.0.0.1:{}", listen.as_ref()?.strip_prefix("0.0.0.0:")?))
        };
        let scheme = if input.tls_cert.is_some() { "https" } else { "http" };
        let url = input
            .acme_domain
            .as_ref()
            .map(|domain| format!("https://{domain}"))
            .or(local(&input.client_listen).map(|address| format!("{scheme}://{address}")));
        input.client_advertise = input.client_advertise.take().or(url);
        input.peer_advertise = input.peer_advertise.take().or(local(&input.peer_listen));
    }
    let files = [&input.secrets_file, &input.root_user_file, &input.root_password_file];
    if input.root_user.is_some() || input.root_password.is_some() || files.iter().any(|file| file.is_some()) {
        return Ok(false);
    }
    if !is_standalone(input) {
        return Err(wrong(
            "several nodes or disks cannot generate their credentials: give a secrets-file, or root-user, \
             root-password and cluster-secret. To serve without authentication, set generate-credentials=false",
        ));
    }
    (input.root_user, input.root_password) = (Some("admin".to_owned()), super::random_secret().parse().ok());
    Ok(true)
}

/// Stores the generated password, unless an earlier start has stored one.
pub(super) fn keep_password(input: &mut SettingsInput) -> Result<(), ConfigError> {
    let folder = super::Settings::check(input.clone())?.data_dir;
    input.root_password = input
        .root_password
        .as_ref()
        .map(|fresh| own_secret(&folder, input.encryption_keys.as_ref(), PASSWORD_FILE, fresh))
        .transpose()?;
    eprintln!("The root user is admin, and its password is in {}", folder.join(PASSWORD_FILE).display());
    if input.encryption_keys.is_some() {
        eprintln!(
            "That file is encrypted: `holdfast folder read {} {PASSWORD_FILE}` prints it",
            folder.display()
        );
    }
    Ok(())
}

fn is_standalone(input: &SettingsInput) -> bool {
    input.etcd.is_none() && input.registry_dir.is_none() && input.data_dirs.is_none()
}

pub(super) fn needs_own_secret(input: &SettingsInput) -> bool {
    is_standalone(input)
        && (input.root_user.is_some() || input.root_user_file.is_some())
        && input.secrets_file.is_none()
        && input.cluster_secret.is_none()
}

/// A secret of the folder, which becomes `fresh` if it has none.
pub(super) fn own_secret(
    folder: &Path,
    keys: Option<&OperatorKeys>,
    name: &str,
    fresh: &Secret,
) -> Result<Secret, ConfigError> {
    let (path, disk) = (folder.join(name), unlocked(folder, keys)?);
    let read_or_create = || {
        // The store locks the folder only later.
        let lock = fs::File::options().append(true).create(true).mode(0o600).open(&path)?;
        lock.lock()?;
        let file = disk.open(name, false)?;
        if file.len()? == 0 {
            file.write_at(0, format!("{}\n", fresh.reveal()).as_bytes())?;
        }
        file.sync_data()?;
        disk.sync_dir("")?;
        secret_in(&*file)
    };
    read_or_create().map_err(|error| wrong(format!("{} cannot be used: {error}", path.display())))
}

pub(super) fn unlocked(folder: &Path, keys: Option<&OperatorKeys>) -> Result<Arc<dyn Disk>, ConfigError> {
    let open = || node_encryption::unlock(Arc::new(RealDisk::new(folder.to_owned())?), keys, &RealAmbient);
    open().map_err(|why| wrong(format!("the data directory {} {why}", folder.display())))
}

pub(super) fn secret_in(file: &dyn DiskFile) -> io::Result<Secret> {
    let Ok(secret) =
        io::read_to_string(&*file.read(0, file.len()?.min(FILE_BYTES_MAX) as usize)?)?.trim().parse();
    Ok(secret)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;

    #[test]
    fn credentials_from_files_secure_a_node_with_a_lasting_secret() {
        let folder = tempfile::tempdir().unwrap();
        let [root_user_file, root_password_file] = [("user", "ann\n"), ("password", "\u{feff}hush-hush\r\n")]
            .map(|(name, text)| {
                fs::write(folder.path().join(name), text).unwrap();
                Some(folder.path().join(name))
            });
        let input = SettingsInput {
            root_user_file,
            root_password_file,
            data_dir: Some(folder.path().join("data")),
            ..SettingsInput::default()
        };
        let [first, second] = [(); 2].map(|()| Settings::resolve(input.clone()).unwrap().security);
        assert!(first.is_enforced && first == second);
        assert_eq!(first.root, Credentials::new("ann", "hush-hush").ok());
    }
}
