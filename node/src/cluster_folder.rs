//! The folder that `holdfast init` writes on the operator's computer: the secrets, the CA, and a folder for each machine. The
//! commands that change those on the cluster change them here too, so that a machine can always be replaced from it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use node_encryption::OperatorKeys;
use node_env::Ambient as _;
use node_env::real::{RealAmbient, create_dir_durably};
use node_machine::replace_file;
use node_tls::CertificateFacts;

use crate::authority::{Authority, is_key_of, is_private};
use crate::config::Secrets;
use crate::init::{DISK_KEY, host};
use crate::secrets_file::SECRETS;

/// It holds the CA's key and etcd's members. No host has this name, and `kubectl create secret --from-file` skips folders.
pub(crate) const PRIVATE: &str = "private_ca";
/// It holds unfinished rotations, and the replaced keys, which old backups need. No host has this name either.
pub(crate) const OLD_KEYS: &str = "key_rotation";
/// In the folder of a retired machine, which rotations then leave out. It holds the retirement's id.
const RETIRED: &str = "retired";
/// In the private folder: the ids of the retirements that the operator has taken back, one a line.
const READMITTED: &str = "readmitted";
/// Not etcd's usual ports, which the service of its package may hold.
const ETCD_PORT: u16 = 7068;
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Errors are for people.
pub(crate) struct ClusterFolder {
    pub(crate) path: PathBuf,
}

impl ClusterFolder {
    /// Without a given one, it looks in the usual places, and prefers a cluster's folder to a standalone node's.
    pub(crate) fn find(given: Option<&Path>) -> Result<Self, String> {
        let places =
            given.map_or_else(|| [".", "cluster", "holdfast"].map(Path::new).into(), |path| vec![path]);
        for marks in [&[PRIVATE][..], &[SECRETS, "admin.key"]] {
            if let [path] =
                Vec::from_iter(places.iter().filter(|path| marks.iter().all(|mark| path.join(mark).exists())))
                    [..]
            {
                return Ok(Self { path: path.into() });
            }
        }
        Err(format!(
            "give --folder, the one that `holdfast init` wrote: it holds admin.key, and a cluster's also {PRIVATE}/"
        ))
    }

    /// Keeps other commands out until the result is dropped.
    pub(crate) fn lock(&self) -> Result<File, String> {
        let shown = self.path.display();
        let folder = File::open(&self.path).map_err(|error| format!("cannot open {shown}: {error}"))?;
        folder
            .try_lock()
            .map_err(|_| format!("another command is changing {shown}: wait for it, or end it"))?;
        Ok(folder)
    }

    pub(crate) fn read(&self, name: &str) -> Result<String, String> {
        read(&self.path.join(name))
    }

    pub(crate) fn read_if_present(&self, name: &str) -> Result<Option<String>, String> {
        read_if_present(&self.path.join(name))
    }

    pub(crate) fn write(&self, name: &str, text: &str) -> Result<(), String> {
        write(&self.path.join(name), text)
    }

    /// Errors if a file that all machines share is damaged. Only the secrets must exist.
    pub(crate) fn check_shared_files(&self) -> Result<(), String> {
        Secrets::read(&self.path.join(SECRETS)).map_err(|error| error.to_string())?;
        disk_key_ids(&self.path.join(DISK_KEY))?;
        if self.read_if_present("ca.pem")?.is_some() {
            CertificateFacts::read(&self.path.join("ca.pem"))?;
        }
        Ok(())
    }

    /// Errors if a machine's file is damaged, and so must not replace the one on that machine.
    pub(crate) fn check_file(&self, host: &str, name: &str) -> Result<(), String> {
        let file = self.source_of(host).join(name);
        let Some(text) = read_if_present(&file)? else { return Ok(()) };
        let is_intact = if let Some(prefix) = name.strip_suffix("key.pem") {
            let chain = CertificateFacts::read(&file.with_file_name(format!("{prefix}cert.pem")))?;
            !is_private(&chain[0].issuer) || is_key_of(&chain[0], &text)
        } else if name.ends_with("cert.pem") {
            CertificateFacts::read(&file).is_ok()
        } else {
            text.split_whitespace().eq(self.read(name)?.split_whitespace())
        };
        if is_intact {
            return Ok(());
        }
        Err(format!(
            "{} is damaged or outdated: `holdfast cluster invite {host} --renew` writes it again",
            file.display()
        ))
    }

    /// Writes a file that all machines share.
    pub(crate) fn write_everywhere(&self, name: &str, text: &str) -> Result<(), String> {
        self.sources()?.iter().try_for_each(|source| write(&source.join(name), text))
    }

    /// The hosts that have a folder here, and are not retired.
    pub(crate) fn machines(&self) -> Result<Vec<String>, String> {
        let entries = fs::read_dir(&self.path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.map_err(|error| format!("cannot list {}: {error}", self.path.display()))?;
        let mut hosts =
            Vec::from_iter(entries.iter().filter_map(|entry| entry.file_name().into_string().ok()));
        hosts.retain(|host| self.has_machine(host) && !self.is_retired(host));
        hosts.sort();
        Ok(hosts)
    }

    pub(crate) fn has_machine(&self, name: &str) -> bool {
        host(name).is_ok() && self.path.join(name).join("node.toml").exists()
    }

    /// This folder, and that of each machine.
    pub(crate) fn sources(&self) -> Result<Vec<PathBuf>, String> {
        Ok([self.path.clone()]
            .into_iter()
            .chain(self.machines()?.iter().map(|host| self.path.join(host)))
            .collect())
    }

    /// Where a machine's files are. A standalone node and pods use those at the top.
    pub(crate) fn source_of(&self, host: &str) -> PathBuf {
        if self.has_machine(host) { self.path.join(host) } else { self.path.clone() }
    }

    pub(crate) fn is_retired(&self, host: &str) -> bool {
        self.has_machine(host) && self.path.join(host).join(RETIRED).exists()
    }

    pub(crate) fn mark_retired(&self, host: &str, id: &str) -> Result<(), String> {
        self.write(&format!("{host}/{RETIRED}"), id)
    }

    /// Takes the retirement with this id back.
    pub(crate) fn readmit(&self, id: &str) -> Result<(), String> {
        let mut ids = self.readmitted()?;
        ids.insert(id.to_owned());
        self.write(&format!("{PRIVATE}/{READMITTED}"), &(Vec::from_iter(ids).join("\n") + "\n"))
    }

    /// The ids of the retirements that were taken back. A lost file therefore readmits no machine.
    pub(crate) fn readmitted(&self) -> Result<BTreeSet<String>, String> {
        let ids = self.read_if_present(&format!("{PRIVATE}/{READMITTED}"))?.unwrap_or_default();
        Ok(ids.split_whitespace().map(str::to_owned).collect())
    }

    pub(crate) fn unmark_retired(&self, host: &str) -> Result<(), String> {
        let Some(id) = self.read_if_present(&format!("{host}/{RETIRED}"))? else { return Ok(()) };
        self.readmit(id.trim())?;
        fs::remove_file(self.path.join(host).join(RETIRED))
            .map_err(|error| format!("cannot remove {host}/{RETIRED}: {error}"))
    }

    pub(crate) fn has_authority(&self) -> bool {
        self.path.join(PRIVATE).exists()
    }

    /// Errors for a CA that `ca.pem` lacks, whose certificates would lock everybody out.
    pub(crate) fn authority(&self) -> Result<Authority, String> {
        let name = self.read(&format!("{PRIVATE}/name"))?.trim().to_owned();
        let key_pem = self.read(&format!("{PRIVATE}/key.pem"))?;
        let trusted = CertificateFacts::read(&self.path.join("ca.pem"))?;
        if !trusted.iter().any(|ca| ca.issuer == name && is_key_of(ca, &key_pem)) {
            return Err(format!(
                "{PRIVATE}/name and {PRIVATE}/key.pem are not those of a CA in ca.pem: one of the three is damaged or an outdated copy"
            ));
        }
        Ok(Authority { name, key_pem })
    }

    pub(crate) fn set_authority(&self, Authority { name, key_pem }: &Authority) -> Result<(), String> {
        self.write(&format!("{PRIVATE}/name"), name)?;
        self.write(&format!("{PRIVATE}/key.pem"), key_pem)
    }

    /// Replaces the certificates here and in each machine's folder.
    pub(crate) fn reissue_all(&self, authority: &Authority) -> Result<(), String> {
        if let Ok(chain) = CertificateFacts::read(&self.path.join("cert.pem"))
            && is_private(&chain[0].issuer)
        {
            let [cert, key] = authority.issue(&chain[0].names, false)?;
            self.write("cert.pem", &cert)?;
            self.write("key.pem", &key)?;
        }
        self.machines()?.iter().try_for_each(|host| self.reissue(host, authority))
    }

    /// Replaces one machine's certificates. A valid one from another CA stays.
    pub(crate) fn reissue(&self, host: &str, authority: &Authority) -> Result<(), String> {
        let own = self.path.join(host);
        // An unreadable certificate may be from another CA, and its key the only copy.
        read_if_present(&own.join("cert.pem"))?;
        let is_foreign = CertificateFacts::read(&own.join("cert.pem")).is_ok_and(|chain| {
            !is_private(&chain[0].issuer) && chain[0].expires_unix_s > RealAmbient.unix_ms() / 1000
        });
        let files = authority.for_machine(host)?.into_iter();
        files
            .filter(|(name, ..)| !is_foreign || name.starts_with("etcd-"))
            .try_for_each(|(name, _, text)| write(&own.join(name), &text))
    }

    /// The hosts of etcd's members.
    pub(crate) fn members(&self) -> Result<Vec<String>, String> {
        let name = format!("{PRIVATE}/etcd-members");
        match self.read(&name)?.split_whitespace().map(host).collect::<Result<Vec<_>, _>>() {
            Ok(hosts) if hosts.is_empty() => {
                Err(format!("{name} is empty: list the hosts of etcd's members, one a line"))
            }
            hosts => hosts.map_err(|why| format!("{name}: {why}")),
        }
    }

    /// Records the members of the etcd that Holdfast runs, also in each `node.toml`.
    pub(crate) fn set_members(&self, hosts: &[String]) -> Result<(), String> {
        if hosts.is_empty() || !self.has_authority() || self.members().is_ok_and(|known| known == hosts) {
            return Ok(());
        }
        self.machines()?.iter().try_for_each(|machine| self.point_at(machine, hosts))?;
        self.write(&format!("{PRIVATE}/etcd-members"), &(hosts.join("\n") + "\n"))
    }

    /// Changes the hosts of the setting `etcd` in a machine's `node.toml`, and keeps the operator's other edits.
    pub(crate) fn point_at(&self, machine: &str, hosts: &[String]) -> Result<(), String> {
        let name = format!("{machine}/node.toml");
        let mut settings = self
            .read(&name)?
            .parse::<toml_edit::DocumentMut>()
            .map_err(|error| format!("{name}: {}", error.message()))?;
        if settings.get("run-etcd").and_then(toml_edit::Item::as_bool) != Some(true) {
            return Ok(());
        }
        let port =
            settings.get("etcd").and_then(|urls| urls.get(0)?.as_str()?.rsplit_once(':')?.1.parse().ok());
        settings["etcd"] = toml_edit::value(etcd_urls(hosts, port));
        self.write(&name, &settings.to_string())
    }
}

pub(crate) fn etcd_urls(hosts: &[String], port: Option<u16>) -> toml_edit::Array {
    hosts.iter().map(|host| format!("https://{}:{}", in_url(host), port.unwrap_or(ETCD_PORT))).collect()
}

pub(crate) fn in_url(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

/// `None`: there is no such file, as when the key is kept elsewhere.
pub(crate) fn disk_key_ids(file: &Path) -> Result<Option<Vec<String>>, String> {
    let Some(text) = read_if_present(file)? else { return Ok(None) };
    let keys = OperatorKeys::parse(&text).map_err(|why| format!("{}: {why}", file.display()))?;
    Ok(Some(keys.ids()))
}

/// A small text file, without its byte order mark.
pub(crate) fn read(path: &Path) -> Result<String, String> {
    match File::open(path).and_then(|file| io::read_to_string(file.take(FILE_BYTES_MAX + 1))) {
        Ok(text) if text.len() as u64 > FILE_BYTES_MAX => {
            Err(format!("{} is larger than 1 MiB", path.display()))
        }
        Ok(text) => Ok(text.trim_start_matches('\u{feff}').to_owned()),
        Err(error) => Err(format!("cannot read {}: {error}", path.display())),
    }
}

/// Only a missing file is `None`. A link to a missing one is an error, since its disk may not be mounted.
fn read_if_present(path: &Path) -> Result<Option<String>, String> {
    match path.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        _ => read(path).map(Some),
    }
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    let written = path.parent().map_or(Ok(()), create_dir_durably).and_then(|()| replace_file(path, text));
    written.map_err(|error| format!("cannot write {}: {error}", path.display()))
}
