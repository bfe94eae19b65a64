//! Which machines should be etcd's members. The settings name the first ones, and `cluster retire` records later ones in etcd. A
//! machine keeps those in its state folder, so that it still finds etcd after all the first ones are gone.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use tokio::sync::watch;

/// The address of a member, whose name is its host. It listens for the other members on the next port.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
}

pub(super) struct Seats {
    /// It has two lines: the setting `etcd`, and the URLs that have replaced it. So an edit of the setting outdates the file.
    file: PathBuf,
    setting: String,
    /// The nodes connect to these too.
    urls: watch::Sender<Vec<String>>,
}

impl Address {
    fn parse(url: &str) -> Option<Self> {
        let (host, port) = url.strip_prefix("https://")?.rsplit_once(':')?;
        let is_plain =
            !host.is_empty() && host.chars().all(|it| it.is_ascii_alphanumeric() || "-_.:[]".contains(it));
        let port = port.parse().ok().filter(|port| is_plain && (1..u16::MAX).contains(port))?;
        Some(Self { host: host.to_ascii_lowercase(), port })
    }

    pub(super) fn client_url(&self) -> String {
        format!("https://{}:{}", self.host, self.port)
    }

    pub(super) fn peer_url(&self) -> String {
        format!("https://{}:{}", self.host, self.port + 1)
    }
}

impl Seats {
    /// `None`: the setting is invalid.
    pub(super) fn load(
        setting: &[String],
        state_dir: &Path,
        urls: watch::Sender<Vec<String>>,
    ) -> Option<Self> {
        let seats = Self { file: state_dir.join("etcd-seats"), setting: setting.join(","), urls };
        let text = fs::read_to_string(&seats.file).unwrap_or_default();
        let stored = text.trim().split_once('\n').filter(|(then, _)| *then == seats.setting);
        let stored = stored.map(|(_, now)| Vec::from_iter(now.split(',').map(str::to_owned)));
        seats.urls.send_replace(stored.filter(|urls| is_valid(urls)).unwrap_or_else(|| setting.to_vec()));
        is_valid(setting).then_some(seats)
    }

    pub(super) fn all(&self) -> Vec<Address> {
        self.urls.borrow().iter().filter_map(|url| Address::parse(url)).collect()
    }

    /// Whether the seats are no longer those of the setting.
    pub(super) fn were_handed_over(&self) -> bool {
        self.urls.borrow().join(",") != self.setting
    }

    /// Takes the seats that etcd has recorded, once they are stored.
    pub(super) fn follow(&self, recorded: &[String]) -> Result<(), String> {
        if is_valid(recorded) && *self.urls.borrow() != recorded {
            let seats = recorded.join(",");
            crate::replace_file(&self.file, &format!("{}\n{seats}\n", self.setting))
                .map_err(|error| format!("cannot write {}: {error}", self.file.display()))?;
            tracing::info!(seats, "a seat in etcd was handed over");
            self.urls.send_replace(recorded.to_vec());
        }
        Ok(())
    }
}

fn is_valid(urls: &[String]) -> bool {
    let hosts = BTreeSet::from_iter(urls.iter().filter_map(|url| Some(Address::parse(url)?.host)));
    !urls.is_empty() && hosts.len() == urls.len()
}
