//! The settings of the process that runs a machine's nodes, resolved and checked.

use std::fs;
use std::path::{Path, PathBuf};

use holdfast_core::coding::{Code, check_one_disk, parse_setting};
use holdfast_core::memory::Memory;
use holdfast_core::placement::PlanError;

use super::check::{ConfigError, check_one_folder, wrong};
use super::{Secret, SettingsInput};

/// Each is a node, with its own threads and links to all others.
const DISKS_MAX: usize = 32;

/// The default is one folder, ample memory and no etcd of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MachineSettings {
    /// From `data-dirs`.
    pub disks: Vec<PathBuf>,
    /// Whether some of them may be on one device.
    pub allows_shared_device: bool,
    /// `None`: it needs none.
    pub state_dir: Option<PathBuf>,
    /// The absolute path of the directory for the nodes' indexes. `None`: each is in its data folder.
    pub index_dir: Option<String>,
    /// For its budgets and caches.
    pub memory: Memory,
    /// Whether Holdfast runs the members of etcd.
    pub runs_etcd: bool,
    /// Whether the settings are those of a folder that `holdfast init` wrote for one machine.
    pub is_from_folder: bool,
    /// Whether the first layout waits for a zone for each replica: a count of nodes says little where machines have several.
    pub waits_for_zones: bool,
    /// The first layout's erasure code.
    pub code: Option<Code>,
    /// A second address of the client port.
    pub console_listen: Option<String>,
    /// Where plain HTTP is redirected to the client port.
    pub redirect_listen: Option<String>,
    /// For the log, which begins after the settings are checked.
    pub warnings: Vec<String>,
    /// The process rereads this file when it changes.
    pub secrets_file: Option<PathBuf>,
    /// The process checks this file while it runs, but applies it only at its start.
    pub settings_file: Option<PathBuf>,
    /// The process rereads this file when it changes.
    pub encryption_key_file: Option<PathBuf>,
    /// The process runs this command again on SIGHUP. It may contain a token.
    pub encryption_key_command: Option<Secret>,
    /// Where the data of a start without `data-dirs` would be, by default or after `holdfast init`.
    pub default_data_dirs: Vec<PathBuf>,
}

impl MachineSettings {
    pub(super) fn check(input: &SettingsInput) -> Result<Self, ConfigError> {
        let (disks, runs_etcd) =
            (input.data_dirs.clone().unwrap_or_default(), input.run_etcd.unwrap_or(false));
        disks.iter().try_for_each(|folder| check_one_folder(folder))?;
        let has_state = runs_etcd || !disks.is_empty();
        let least = Memory::BYTES_MIN + Memory::STORE_BYTES * disks.len().saturating_sub(1) as u64;
        let faults = [
            (
                input.data_dirs.is_some() && !(1..=DISKS_MAX).contains(&disks.len()),
                "data-dirs must have 1 to 32 directories",
            ),
            (
                disks.iter().chain(&input.state_dir).any(|folder| folder.as_os_str().is_empty()),
                "data-dirs or state-dir has an empty name",
            ),
            (
                input.data_dirs.is_some() && input.data_dir.is_some(),
                "give either data-dir or data-dirs, not both",
            ),
            (
                input.allow_shared_device == Some(true) && disks.is_empty(),
                "allow-shared-device needs data-dirs",
            ),
            (
                input.redirect_listen.is_some() && input.tls_cert.is_none() && input.acme_domain.is_none(),
                "redirect-listen needs a client port with TLS: give tls-cert or acme-domain",
            ),
            (input.state_dir.is_some() && !has_state, "state-dir needs data-dirs or run-etcd"),
            (
                runs_etcd && (input.etcd_ca.is_none() || input.etcd_cert.is_none()),
                "run-etcd needs etcd, etcd-ca, etcd-cert and etcd-key: see `holdfast init --host`",
            ),
            (
                input.memory.is_some_and(|bytes| bytes.0 < least),
                &format!("memory must be at least {}Mi", least >> 20),
            ),
        ];
        if let Some((_, fault)) = faults.into_iter().find(|(is_so, _)| *is_so) {
            return Err(wrong(fault));
        }
        Ok(Self {
            waits_for_zones: input.bootstrap_nodes.is_none()
                && (input.etcd.is_some() || input.registry_dir.is_some())
                && (disks.len() > 1 || input.machine_folder == Some(true)),
            memory: Memory::new(input.memory.map_or_else(available_bytes, |bytes| bytes.0), disks.len()),
            disks,
            allows_shared_device: input.allow_shared_device.unwrap_or(false),
            state_dir: has_state.then(|| input.state_dir.clone().unwrap_or_else(|| "holdfast-state".into())),
            index_dir: index_dir(input)?,
            code: code(input)?,
            console_listen: None,
            redirect_listen: input.redirect_listen.clone(),
            warnings: Vec::new(),
            runs_etcd,
            settings_file: input.config.clone(),
            secrets_file: input.secrets_file.clone(),
            encryption_key_file: input.encryption_key_file.clone(),
            encryption_key_command: input
                .encryption_key_command
                .as_ref()
                .and_then(|command| command.parse().ok()),
            default_data_dirs: default_data_dirs(input),
            is_from_folder: input.machine_folder.unwrap_or(false),
        })
    }
}

fn code(input: &SettingsInput) -> Result<Option<Code>, ConfigError> {
    let code = parse_setting(input.coding.as_deref().unwrap_or("off"))
        .map_err(|invalid| wrong(invalid.to_string()))?;
    check_one_disk(code, input.accept_one_disk == Some(true))
        .map_err(|invalid| wrong(invalid.to_string()))?;
    let Some(code) = code else { return Ok(None) };
    if let Some(replication) = input.replication.filter(|replication| *replication != code.replication()) {
        return Err(wrong(format!(
            "replication is {replication}, but coding {code} has one replica for each of its {} shards: leave replication out",
            code.shards()
        )));
    }
    let have = input.data_dirs.as_ref().map_or(1, Vec::len);
    if input.etcd.is_none() && input.registry_dir.is_none() && have < code.shards() {
        return Err(wrong(PlanError::TooFewForCode { code, have }.to_string()));
    }
    Ok(Some(code))
}

fn index_dir(input: &SettingsInput) -> Result<Option<String>, ConfigError> {
    let Some(directory) = &input.index_dir else { return Ok(None) };
    let is_alone = input.etcd.is_none() && input.registry_dir.is_none();
    if is_alone || input.replication == Some(1) {
        return Err(wrong(
            "index-dir needs replicas on other machines: here the loss of its device would lose every object",
        ));
    }
    let absolute = |path: &Path| std::path::absolute(path).ok();
    let text = absolute(directory)
        .and_then(|path| Some(path.components().collect::<PathBuf>().to_str()?.to_owned()));
    let text = text.ok_or_else(|| wrong("index-dir is empty, or its path is not UTF-8"))?;
    let mut folders =
        input.data_dir.iter().chain(input.data_dirs.iter().flatten()).filter_map(|folder| absolute(folder));
    if folders.any(|folder| Path::new(&text).starts_with(folder)) {
        return Err(wrong("index-dir is inside a data directory: give a directory on another device"));
    }
    Ok(Some(text))
}

fn default_data_dirs(input: &SettingsInput) -> Vec<PathBuf> {
    let of_init =
        input.config.as_ref().and_then(|file| Some(file.canonicalize().ok()?.with_file_name("data")));
    // With a state folder of its own, it may be a second process beside the default one.
    let usual = input.state_dir.is_none().then(|| super::check::DATA_DIR.into());
    of_init.into_iter().chain(usual).collect()
}

/// Makes the paths of a settings file relative to its folder.
pub(super) fn anchor(it: &mut SettingsInput, folder: &Path) {
    if it.data_dirs.is_none() {
        it.data_dir.get_or_insert("data".into());
    }
    if it.data_dirs.is_some() || it.run_etcd == Some(true) {
        it.state_dir.get_or_insert("state".into());
    }
    let paths = [
        &mut it.data_dir,
        &mut it.state_dir,
        &mut it.index_dir,
        &mut it.registry_dir,
        &mut it.etcd_ca,
        &mut it.etcd_cert,
        &mut it.etcd_key,
        &mut it.secrets_file,
        &mut it.encryption_key_file,
        &mut it.root_user_file,
        &mut it.root_password_file,
        &mut it.tls_cert,
        &mut it.tls_key,
        &mut it.outbound_ca,
    ];
    for path in paths
        .into_iter()
        .flatten()
        .chain(it.data_dirs.iter_mut().flatten())
        .filter(|path| !path.as_os_str().is_empty())
    {
        *path = folder.join(&path);
    }
}

/// The memory of this machine, or the limit of this process. `u64::MAX`: not known.
pub(super) fn available_bytes() -> u64 {
    lowest_limit(|path| fs::read_to_string(path).unwrap_or_default()).unwrap_or(u64::MAX)
}

fn lowest_limit(read: impl Fn(&Path) -> String) -> Option<u64> {
    let total_kib =
        read("/proc/meminfo".as_ref()).split_whitespace().nth(1).and_then(|kib| kib.parse::<u64>().ok());
    let mut limits = Vec::from_iter(total_kib.map(|kib| kib << 10));
    for line in read("/proc/self/cgroup".as_ref()).lines() {
        let (root, names, group) = match Vec::from_iter(line.splitn(3, ':'))[..] {
            [_, "", group] => ("", &["memory.max", "memory.high"][..], group),
            [_, "memory", group] => ("/memory", &["memory.limit_in_bytes"][..], group),
            _ => continue,
        };
        // A parent's limit applies too, and a container may have its own group mounted as the root.
        let files = Path::new(group).ancestors().flat_map(|group| {
            names.iter().map(move |name| format!("/sys/fs/cgroup{root}{}/{name}", group.display()))
        });
        limits.extend(files.filter_map(|file| read(file.as_ref()).trim().parse::<u64>().ok()));
    }
    limits.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_either_cgroup_version_counts() {
        for (groups, file, limit, bytes) in [
            ("0::/a/b", "a/memory.max", "700\n", 700),
            ("0::/a/b", "b/memory.high", "500\n", 500),
            ("0::/", "memory.max", "max\n", 2048),
            ("4:memory:/docker/1\n0::/", "memory/memory.limit_in_bytes", "600\n", 600),
        ] {
            let files = [("meminfo", "MemTotal:  2 kB"), ("self/cgroup", groups), (file, limit)];
            let read = |path: &Path| {
                files.iter().filter(|(name, _)| path.ends_with(name)).map(|(_, text)| *text).collect()
            };
            assert_eq!(lowest_limit(read), Some(bytes));
        }
    }
}
