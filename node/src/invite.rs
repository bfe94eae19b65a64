//! The folder of each machine of a cluster, from `holdfast init` and `holdfast cluster invite`.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use node_cli::{program_name, quoted};

use crate::authority::Authority;
use crate::cluster_folder::{ClusterFolder, OLD_KEYS, PRIVATE, etcd_urls, in_url};
use crate::config::random_secret;
use crate::init::{DISK_KEY, data_dir, host, write_new};
use crate::secrets_file::SECRETS;

pub(crate) const MEMBERS: usize = 3;
/// In the private folder: the `--data-dirs` of `holdfast init`, one a line.
const DATA_DIRS: &str = "data-dirs";

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct Invite {
    /// The name or address at which the others reach it
    #[arg(value_parser = host)]
    host: String,
    /// The directory of `holdfast init` [default: the one of ., cluster and holdfast that is such a directory]
    #[arg(long, value_name = "DIRECTORY")]
    folder: Option<PathBuf>,
    /// Bring the machine's existing directory up to date: new certificates, and the current secrets and members of etcd
    #[arg(long)]
    renew: bool,
    /// The directories of its disks, separated by commas [default: those given to `holdfast init`]
    #[arg(long, value_name = "DIRECTORIES", value_delimiter = ',', value_parser = data_dir, conflicts_with = "renew")]
    data_dirs: Vec<String>,
}

/// A cluster whose folder `holdfast init` is about to write.
pub(crate) struct Cluster {
    folder: ClusterFolder,
    authority: Authority,
    hosts: Vec<String>,
}

impl Invite {
    pub(crate) fn run(&self) -> Result<(), String> {
        let folder = ClusterFolder::find(self.folder.as_deref())?;
        if !folder.has_authority() {
            return Err(format!(
                "give --folder, the one that `holdfast init --host a,b,c` wrote: it holds {PRIVATE}/"
            ));
        }
        let _lock = folder.lock()?;
        folder.check_shared_files()?;
        let host = &self.host;
        let own = folder.path.join(host);
        let shown = own.display();
        match (self.renew, own.exists()) {
            (false, true) => {
                return Err(format!(
                    "{shown} exists: add --renew, and start the machine from a new copy of it"
                ));
            }
            (true, false) => return Err(format!("there is no directory {shown}: leave out --renew")),
            (false, false) => {
                let data_dirs =
                    if self.data_dirs.is_empty() { &usual_data_dirs(&folder)? } else { &self.data_dirs };
                write_machine(&folder, host, data_dirs, "")?;
                println!(
                    "Wrote {shown}. Copy it to that machine, and run there:\n  {} serve --config {host}/node.toml",
                    program_name()
                );
            }
            (true, true) => {
                let was_retired = folder.is_retired(host);
                renew(&folder, host)?;
                if was_retired {
                    println!("{host} is no longer retired: rotations give it the new keys again.");
                }
                println!(
                    "Renewed {shown}. A new machine starts from a copy of it. A running one needs only its *.pem, and no restart."
                );
            }
        }
        Ok(())
    }
}

impl Cluster {
    /// `None`: the hosts are too few. Writes nothing.
    pub(crate) fn of(folder: &Path, hosts: &[String], authority: Authority) -> Result<Option<Self>, String> {
        let mut seen = BTreeSet::new();
        let hosts = Vec::from_iter(hosts.iter().filter(|host| seen.insert(*host)).cloned());
        if hosts.len() < MEMBERS {
            return Ok(None);
        }
        match hosts
            .iter()
            .map(|host| folder.join(host).join("node.toml"))
            .chain([folder.join(PRIVATE)])
            .find(|path| path.exists())
        {
            Some(path) => {
                Err(format!("{} exists, so nothing was written: choose another directory", path.display()))
            }
            None => Ok(Some(Self { folder: ClusterFolder { path: folder.to_owned() }, authority, hosts })),
        }
    }

    /// Once the folder has its secrets. `coding`: the settings of the first layout's code.
    pub(crate) fn create(&self, data_dirs: &[String], coding: &str) -> Result<(), String> {
        let hosts = &self.hosts;
        self.folder.set_authority(&self.authority)?;
        self.folder.set_members(&hosts[..MEMBERS])?;
        if !data_dirs.is_empty() {
            self.folder.write(&format!("{PRIVATE}/{DATA_DIRS}"), &(data_dirs.join("\n") + "\n"))?;
        }
        hosts.iter().try_for_each(|host| write_machine(&self.folder, host, data_dirs, coding))?;
        let program = program_name();
        let path = |name| quoted(&self.folder.path.join(name).to_string_lossy());
        println!(
            "Wrote {}. Back it up, and keep it private: it has the secrets and the CA's key.\n",
            self.folder.path.display()
        );
        println!("Copy each machine's directory to it, and run there:");
        for host in hosts {
            println!("  {program} serve --config {host}/node.toml");
        }
        println!(
            "\nThen, here:\n  export HOLDFAST_ENDPOINT=https://{}:7070 HOLDFAST_CA={} HOLDFAST_TOKEN_FILE={}",
            in_url(&hosts[0]),
            path("ca.pem"),
            path("admin.key")
        );
        println!("  {program} cluster wait --nodes {} --timeout 2m", hosts.len() * data_dirs.len().max(1));
        Ok(())
    }
}

fn write_machine(
    folder: &ClusterFolder,
    host: &str,
    data_dirs: &[String],
    coding: &str,
) -> Result<(), String> {
    let mut files = shared_files(folder)?;
    let mut settings = settings(host, &folder.members()?, data_dirs);
    if !coding.is_empty() {
        settings += &format!("\n{coding}");
    }
    if files.iter().any(|(name, ..)| *name == DISK_KEY) {
        settings += &format!("\nencryption-key-file = \"{DISK_KEY}\"\n");
    } else if let Some(setting) = encryption_setting(folder)? {
        eprintln!(
            "warning: this directory has no {DISK_KEY}, but its machines encrypt. {host} starts only once it has a key for: {setting}"
        );
        settings += &format!("\n{setting}\n");
    }
    files.extend(folder.authority()?.for_machine(host)?);
    files.push(("node.toml", 0o644, settings));
    write_new(&folder.path.join(host), &files)
}

/// The line by which another machine finds its disk key, which may be kept outside this folder.
fn encryption_setting(folder: &ClusterFolder) -> Result<Option<String>, String> {
    for host in folder.machines()? {
        let name = format!("{host}/node.toml");
        let settings = folder
            .read(&name)?
            .parse::<toml::Table>()
            .map_err(|error| format!("{name}: {}", error.message()))?;
        let mut keys = ["encryption-key-file", "encryption-key-command"].into_iter();
        if let Some((key, value)) = keys.find_map(|key| settings.get_key_value(key)) {
            return Ok(Some(format!("{key} = {value}")));
        }
    }
    Ok(None)
}

/// The `--data-dirs` of `holdfast init`.
fn usual_data_dirs(folder: &ClusterFolder) -> Result<Vec<String>, String> {
    let name = format!("{PRIVATE}/{DATA_DIRS}");
    let Some(text) = folder.read_if_present(&name)? else { return Ok(Vec::new()) };
    if text.trim().is_empty() {
        return Err(format!(
            "{name} is empty: give --data-dirs, or list the disks' directories there, one a line"
        ));
    }
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    lines.map(|line| data_dir(line).map_err(|why| format!("{name}: {why}"))).collect()
}

/// A differing file may hold the only copy of a key, so it is kept.
fn renew(folder: &ClusterFolder, host: &str) -> Result<(), String> {
    folder.point_at(host, &folder.members()?)?;
    for (name, _, text) in shared_files(folder)? {
        let own = format!("{host}/{name}");
        if let Some(old) = folder.read_if_present(&own)?.filter(|old| *old != text) {
            let kept = format!("{OLD_KEYS}/{host}-{}-{name}", &random_secret()[..8]);
            folder.write(&kept, &old)?;
            println!("{own} differed from {name}, and is replaced. Its former text is in {kept}.");
        }
        folder.write(&own, &text)?;
    }
    folder.reissue(host, &folder.authority()?)?;
    folder.unmark_retired(host)
}

fn shared_files(folder: &ClusterFolder) -> Result<Vec<(&'static str, u32, String)>, String> {
    let disk_key = folder.read_if_present(DISK_KEY)?.map(|_| (DISK_KEY, 0o600));
    let files = [(SECRETS, 0o600), ("ca.pem", 0o644)].into_iter().chain(disk_key);
    files.map(|(name, mode)| Ok((name, mode, folder.read(name)?))).collect()
}

fn settings(host: &str, members: &[String], data_dirs: &[String]) -> String {
    let address = in_url(host);
    let listen = match host.parse() {
        Ok(ip) if IpAddr::is_loopback(&ip) => &address,
        Ok(IpAddr::V6(_)) => "[::]",
        _ => "0.0.0.0",
    };
    let etcd = etcd_urls(members, None);
    let data = match data_dirs {
        [] => r#"data-dir = "data""#.to_owned(),
        folders => format!("data-dirs = {}", toml::Value::from(folders.to_vec())),
    };
    format!(
        r#"# `holdfast serve --help` lists all settings. This line makes paths relative to this directory.
machine-folder = true

{data}
state-dir = "state"
zone = "{host}"

client-listen = "{listen}:7070"
client-advertise = "https://{address}:7070"
peer-listen = "{listen}:7071"
peer-advertise = "{address}:7071"
secrets-file = "secrets.toml"
tls-cert = "cert.pem"
tls-key = "key.pem"

run-etcd = true
etcd = {etcd}
etcd-ca = "ca.pem"
etcd-cert = "etcd-cert.pem"
etcd-key = "etcd-key.pem"
"#
    )
}
