//! Data folders that released versions wrote (`tests/released`), for plans that start from them.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::sync::OnceLock;

use lzma_rust2::XzReader;
use node::config::{Secrets, Security};
use percent_encoding::percent_decode_str;
use serde::Deserialize;

use crate::cluster_node::ADMIN_KEY;

/// The released formats.
pub(crate) const FORMATS: [u8; 2] = [5, 7];
/// Each archive holds the folders of this many nodes.
pub(crate) const NODES: usize = 3;
/// The folders' cluster. Every world has this name.
pub(crate) const CLUSTER: &str = "bar";

const ARCHIVES: [&[u8]; 2] = [
    include_bytes!("../../tests/released/format-5.tar.xz"),
    include_bytes!("../../tests/released/format-7.tar.xz"),
];

/// One archive's files, by path.
pub(crate) struct Released(BTreeMap<String, Vec<u8>>);

/// An object as its writer saw it.
#[derive(Deserialize)]
pub(crate) struct Written {
    pub(crate) sha256: String,
}

impl Released {
    pub(crate) fn of(format: u8) -> &'static Self {
        static UNPACKED: [OnceLock<Released>; 2] = [const { OnceLock::new() }; 2];
        let index = FORMATS.iter().position(|known| *known == format).expect("the plan was checked");
        UNPACKED[index].get_or_init(|| Self::unpack(ARCHIVES[index]).expect("the archive is intact"))
    }

    fn unpack(archive: &[u8]) -> std::io::Result<Self> {
        let mut files = BTreeMap::new();
        for entry in tar::Archive::new(XzReader::new(archive, false)).entries()? {
            let mut entry = entry?;
            // Sparse files have a type of their own.
            if !entry.header().entry_type().is_dir() {
                let mut bytes = Vec::with_capacity(usize::try_from(entry.size()).unwrap_or(0));
                entry.read_to_end(&mut bytes)?;
                files.insert(entry.path()?.to_string_lossy().into_owned(), bytes);
            }
        }
        Ok(Self(files))
    }

    /// The files of a node's folder.
    pub(crate) fn folder(&self, node: &str) -> impl Iterator<Item = (&str, &[u8])> {
        let folder = format!("{node}/");
        self.0.iter().filter_map(move |(path, bytes)| Some((path.strip_prefix(&folder)?, &**bytes)))
    }

    /// The folders' secrets, if they have any, with the simulator's admin key.
    pub(crate) fn security(&self) -> Option<Security> {
        let file = String::from_utf8_lossy(self.0.get("sec/secrets.toml")?)
            .replace("admin-keys = [", &format!("admin-keys = ['{ADMIN_KEY}', "));
        let secrets = Some(Secrets::parse(&file).expect("released secrets stay valid"));
        Some(Security { secrets, is_enforced: true, ..Security::default() })
    }

    /// Bucket, key and content. `None`: it was deleted.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (String, String, Option<Written>)> {
        let objects: BTreeMap<String, Option<Written>> =
            serde_json::from_slice(&self.0["objects.json"]).expect("the list is intact");
        objects.into_iter().map(|(path, written)| {
            let (bucket, key) = path["/o/".len()..].split_once('/').expect("a path names both");
            (bucket.to_owned(), percent_decode_str(key).decode_utf8_lossy().into_owned(), written)
        })
    }
}
