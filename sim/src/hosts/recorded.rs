//! A real client on a turmoil host, whose operations go into the cluster's history.

use std::collections::BTreeMap;

use futures_util::TryStreamExt as _;
use holdfast::{
    Client, ClientOptions, Condition, DeleteOptions, Deleted, Entry, Error, GetOptions, ListOptions,
    PutOptions, Version,
};

use super::{Cluster, url};
use crate::actors::check_error;
use crate::client::BUCKET;
use crate::client::body::{body_of, text_in};
use crate::history::{Action, Seen};

/// Works in one bucket, and makes up its bodies, so that each read names the put that it saw.
pub struct RecordedClient {
    name: String,
    client: Client,
    cluster: Cluster,
    puts: u64,
}

impl RecordedClient {
    /// Waits until the cluster has formed.
    pub(super) async fn connect(cluster: Cluster, name: String) -> Result<Self, Error> {
        Ok(Self { name, client: cluster.client().await?, cluster, puts: 0 })
    }

    /// Forgets the cluster, as a restarted program does. The next operation looks it up through this one node.
    pub fn look_up_through(&mut self, node: &str) {
        let options = ClientOptions { endpoints: vec![url(node)], ..self.cluster.client_options() };
        self.client = Client::new(options).expect("a node's address is an endpoint");
    }

    /// Sends every later operation to this one node.
    pub fn use_only(&mut self, node: &str) {
        self.look_up_through(node);
        self.client.use_endpoints_only();
    }

    /// Writes a body that no other operation writes, of a little over `bytes` bytes.
    pub async fn put(&mut self, key: &str, condition: Condition, bytes: usize) -> Result<Version, Error> {
        self.puts += 1;
        let text = format!("{}:{}", self.name, self.puts);
        let body = body_of(&text, bytes);
        let op = self.cluster.history.begin(&self.name, key, Action::Put(text, condition));
        let options = PutOptions { condition, ..PutOptions::default() };
        let written = self.client.put(BUCKET, key, body, options).await.map(|info| info.version);
        let seen = match written.as_ref().inspect_err(|error| check_error(error)) {
            Ok(version) => Seen::Wrote(*version),
            Err(error) => Seen::of_refusal(error),
        };
        self.cluster.history.end(op, seen);
        written
    }

    /// Answers whether there was an object.
    pub async fn delete(&self, key: &str, condition: Condition) -> Result<bool, Error> {
        let op = self.cluster.history.begin(&self.name, key, Action::Delete(condition));
        let options = DeleteOptions { condition, ..DeleteOptions::default() };
        let deleted = self.client.delete(BUCKET, key, options).await;
        let seen = match deleted.as_ref().inspect_err(|error| check_error(error)) {
            Ok(Deleted { found: true, version }) => {
                Seen::Deleted(version.expect("a tombstone has a version"))
            }
            Ok(Deleted { found: false, version }) => Seen::NothingToDelete(*version),
            Err(error) => Seen::of_refusal(error),
        };
        self.cluster.history.end(op, seen);
        deleted.map(|deleted| deleted.found)
    }

    /// Reads and verifies a whole body. `None`: there is no object.
    pub async fn get(&self, key: &str) -> Result<Option<Version>, Error> {
        let op = self.cluster.history.begin(&self.name, key, Action::Read);
        let (seen, result) = match self.client.get(BUCKET, key, GetOptions::default()).await {
            Ok(object) => {
                let version = object.info.version;
                (Seen::Found(version, Some(text_in(&object.body))), Ok(Some(version)))
            }
            Err(error) if error.is_not_found() => (Seen::Absent(error.version()), Ok(None)),
            Err(error) => {
                check_error(&error);
                (Seen::Unknown, Err(error))
            }
        };
        self.cluster.history.end(op, seen);
        result
    }

    /// Lists the bucket, which counts as a read of every key in the history.
    pub async fn list(&self) -> Result<BTreeMap<String, Version>, Error> {
        let history = &self.cluster.history;
        let began = history.moment();
        let entries = self.client.list(BUCKET, ListOptions::default())?.entries();
        let entries: Vec<Entry> = entries.try_collect().await.inspect_err(check_error)?;
        let listed = BTreeMap::from_iter(entries.into_iter().filter_map(|entry| match entry {
            Entry::Object(info) => Some((info.key, info.version)),
            Entry::Prefix(_) => None,
        }));
        let mut keys = history.keys();
        keys.extend(listed.keys().cloned());
        for key in keys {
            let seen = listed.get(&key).map_or(Seen::Unlisted, |version| Seen::Found(*version, None));
            history.add_read(&self.name, &key, began, seen);
        }
        Ok(listed)
    }
}
