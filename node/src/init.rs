//! `node init`: writes a secured configuration, and prints the next commands.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use holdfast_core::coding::{check_one_disk, parse_setting};
use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Member, check_code};
use node_cli::quoted;

use node_env::real::create_dir_durably;

use crate::authority::Authority;
use crate::cluster_folder::{ClusterFolder, read};
use crate::config::{is_dns_name, random_secret};
use crate::invite::{Cluster, MEMBERS};
use crate::secrets_file::{SECRETS, SecretsFile};

pub(crate) const DISK_KEY: &str = "disk.key";

/// The arguments of `holdfast init`.
#[derive(clap::Args, Clone, Debug)]
pub struct Init {
    /// The directory for the files; created if missing. No file is overwritten
    #[arg(default_value = "holdfast", value_name = "DIRECTORY")]
    folder: PathBuf,
    /// Names and addresses for the certificate, besides localhost. A new private CA signs it. With three or more, each is also a
    /// machine of a cluster, and gets a directory
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = host)]
    host: Vec<String>,
    /// Serve this public name on port 443, with a certificate from Let's Encrypt, whose terms you thereby accept
    #[arg(long, value_name = "NAME", conflicts_with = "host", value_parser = host)]
    acme_domain: Option<String>,
    /// Redirect plain HTTP at this address, such as 0.0.0.0:80, to HTTPS
    #[arg(long, value_name = "HOST:PORT", requires = "acme_domain")]
    redirect_listen: Option<std::net::SocketAddr>,
    /// Serve plain HTTP on loopback, for a reverse proxy on this machine that terminates TLS
    #[arg(long, conflicts_with_all = ["host", "acme_domain"])]
    no_tls: bool,
    /// Also write the key disk.key, and encrypt the data directories with it
    #[arg(long)]
    encrypt: bool,
    /// The directories of each machine's disks, separated by commas [default: one directory beside the settings]
    #[arg(long, value_name = "DIRECTORIES", value_delimiter = ',', value_parser = data_dir)]
    data_dirs: Vec<String>,
    /// Erasure-code objects over 1 MiB: 4+2, 3+2, 2+1 or off [default: off]
    #[arg(long, value_name = "CODE")]
    coding: Option<String>,
    /// Allow coding 2+1, with which the loss of a second disk destroys data
    #[arg(long)]
    accept_one_disk: bool,
    /// Take the secrets, the admin key and any disk.key from this directory of `holdfast init`, to grow its node into a cluster
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "encrypt")]
    secrets_from: Option<PathBuf>,
}

pub(crate) fn host(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    if is_dns_name(text) || text.parse::<IpAddr>().is_ok() {
        Ok(text.to_ascii_lowercase())
    } else {
        Err("give a DNS name or an IP address, without a scheme or port")
    }
}

pub(crate) fn data_dir(text: &str) -> Result<String, &'static str> {
    let is_valid = |text: &&str| text.starts_with('/') && !text.contains(char::is_control);
    Some(text.trim()).filter(is_valid).map(str::to_owned).ok_or("give an absolute path, such as /mnt/a")
}

impl Init {
    /// Errors are for people.
    pub fn run(&self) -> Result<(), String> {
        let folder = std::path::absolute(&self.folder).map_err(|error| error.to_string())?;
        let path = |name: &str| folder.join(name).display().to_string();
        let setting = |name: &str, value: &str| format!("{name} = {}\n", toml::Value::from(value));
        let coding = self.coding_settings()?;
        let mut files = self.secrets()?;
        let data = match &self.data_dirs[..] {
            [] => setting("data-dir", &path("data")),
            folders => format!(
                "data-dirs = {}\n{}",
                toml::Value::from(folders.to_vec()),
                setting("state-dir", &path("state"))
            ),
        };
        let mut config = "# `holdfast serve --help` lists all settings.\n".to_owned()
            + &data
            + &coding
            + &setting("secrets-file", &path(SECRETS));
        if files.iter().any(|(name, ..)| *name == DISK_KEY) {
            config += &setting("encryption-key-file", &path(DISK_KEY));
        }
        let mut cluster = None;
        let variables = if let Some(domain) = &self.acme_domain {
            config += &[
                ("acme-domain", &**domain),
                ("client-listen", "0.0.0.0:443"),
                ("client-advertise", &format!("https://{domain}")),
            ]
            .map(|(name, value)| setting(name, value))
            .concat();
            config
                .extend(self.redirect_listen.map(|address| setting("redirect-listen", &address.to_string())));
            format!("HOLDFAST_ENDPOINT=https://{domain}")
        } else if self.no_tls {
            config += "trusted-proxies = [\"127.0.0.1\"]\n";
            "HOLDFAST_ENDPOINT=http://127.0.0.1:7070".to_owned()
        } else {
            let (authority, ca) = Authority::new()?;
            let [cert, key] = authority.issue(&self.host, false)?;
            // Otherwise the CA's key is dropped, so that trusting it trusts nothing else.
            cluster = Cluster::of(&folder, &self.host, authority)?;
            files.extend([("ca.pem", 0o644, ca), ("cert.pem", 0o644, cert), ("key.pem", 0o600, key)]);
            config += &(setting("tls-cert", &path("cert.pem")) + &setting("tls-key", &path("key.pem")));
            format!("HOLDFAST_ENDPOINT=https://127.0.0.1:7070 HOLDFAST_CA={}", quoted(&path("ca.pem")))
        };
        files.push(("node.toml", 0o644, config));
        write_new(&folder, &files)?;
        if self.encrypt {
            println!(
                "Back up {DISK_KEY}: the data is lost without it. It protects only disks that it is not stored on."
            );
        }
        if let Some(cluster) = cluster {
            return cluster.create(&self.data_dirs, &coding);
        }
        if self.host.len() > 1 {
            eprintln!(
                "warning: this is ONE standalone node, whose certificate has these names. A cluster needs three hosts or more"
            );
        }
        let names: Vec<_> = files.iter().map(|(name, ..)| *name).collect();
        println!(
            "Wrote {} to {}.\nBack up secrets.toml: every node needs the same one.\n",
            names.join(", "),
            folder.display()
        );
        let program = node_cli::program_name();
        println!("Start the node:\n  {program} serve --config {}\n", quoted(&path("node.toml")));
        println!(
            "Then, in another shell:\n  export {variables} HOLDFAST_TOKEN_FILE={}\n  {program} \
             cluster status",
            quoted(&path("admin.key"))
        );
        Ok(())
    }

    /// The lines of a settings file for `--coding`. Errors unless the disks and machines can hold that code.
    fn coding_settings(&self) -> Result<String, String> {
        let code =
            parse_setting(self.coding.as_deref().unwrap_or("off")).map_err(|invalid| invalid.to_string())?;
        check_one_disk(code, self.accept_one_disk).map_err(|invalid| invalid.to_string())?;
        let Some(code) = code else { return Ok(String::new()) };
        let hosts = BTreeSet::from_iter(&self.host).len();
        let disks = self.data_dirs.len().max(1);
        // Each disk of a standalone machine is a zone.
        let (zones, nodes) = if hosts < MEMBERS { (disks, disks) } else { (hosts, hosts * disks) };
        let member = |node: usize| {
            (NodeId(node as u128), Member { zone: (node % zones).to_string(), capacity: 1, leaving: None })
        };
        check_code(&(0..nodes).map(member).collect(), code).map_err(|error| error.to_string())?;
        let consent = if self.accept_one_disk { "accept-one-disk = true\n" } else { "" };
        Ok(format!("coding = \"{code}\"\n{consent}"))
    }

    fn secrets(&self) -> Result<Vec<(&'static str, u32, String)>, String> {
        if let Some(folder) = &self.secrets_from {
            ClusterFolder { path: folder.clone() }.check_shared_files()?;
            let names =
                [SECRETS, "admin.key"].into_iter().chain(folder.join(DISK_KEY).exists().then_some(DISK_KEY));
            return names.map(|name| Ok((name, 0o600, read(&folder.join(name))?))).collect();
        }
        let secrets = SecretsFile::random();
        let mut files =
            vec![(SECRETS, 0o600, secrets.text()), ("admin.key", 0o600, secrets.admin_keys.concat() + "\n")];
        files.extend(self.encrypt.then(|| (DISK_KEY, 0o600, random_secret() + "\n")));
        Ok(files)
    }
}

pub(crate) fn write_new(folder: &Path, files: &[(&str, u32, String)]) -> Result<(), String> {
    if let Some(path) =
        files.iter().map(|(name, ..)| folder.join(name)).find(|path| path.symlink_metadata().is_ok())
    {
        return Err(format!("{} exists, so nothing was written: choose another directory", path.display()));
    }
    let write = || {
        create_dir_durably(folder)?;
        for (name, mode, text) in files {
            let mut file =
                fs::File::options().write(true).create_new(true).mode(*mode).open(folder.join(name))?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
        }
        fs::File::open(folder)?.sync_all()
    };
    write().map_err(|error| format!("cannot write to {}: {error}", folder.display()))
}
