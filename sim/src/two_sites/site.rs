//! One cluster as its users see it: its objects, and whom it lets read.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{Client, Code};
use holdfast_core::ids::ObjectName;
use http::Request;
use node::objects::{Principal, RequestContext};
use parking_lot::Mutex;

use super::record::Known;
use super::{BUCKETS, Checked, unexpected};
use crate::actors::{issuer_named, jwt};
use crate::client::SimClient;
use crate::cluster_node::Door;
use crate::random::Random;
use crate::world::{Archive, World, WorldOptions};

/// Every caller reads this key. It is deleted only with its bucket.
pub(super) const PROBED: &str = "shared/file";
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

pub(super) struct Site {
    nodes: Vec<String>,
    pub(super) web: SimClient,
    pub(super) admin: Client,
    pub(super) door: Door,
    pub(super) known: Known,
    /// The bodies that users have replaced or deleted, here or at a site that this one has followed.
    pub(super) released: BTreeSet<[u8; 32]>,
    /// This site has deleted the plain bucket since it last crossed. One that it creates under that name is not the other site's.
    pub(super) has_own_bucket: bool,
    /// Each key and version id that was ever listed here.
    listed: Mutex<BTreeSet<(String, String)>>,
}

pub(super) struct Snapshot {
    nodes: Vec<String>,
    disks: Archive,
    known: Known,
    released: BTreeSet<[u8; 32]>,
    has_own_bucket: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Caller {
    Anonymous { bucket: &'static str },
    Key { id: String, token: String },
    User { name: String, secret: String },
    SignedIn { bucket: &'static str, secret: usize },
    Link { bucket: &'static str, id: String, url: String },
    Grant { bucket: &'static str, id: String },
}

/// One version or marker.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Stored {
    pub(super) bucket: &'static str,
    pub(super) key: String,
    pub(super) id: String,
    /// `None` for a marker.
    pub(super) body: Option<[u8; 32]>,
    pub(super) is_current: bool,
    pub(super) is_held: bool,
    /// Its retention and metadata.
    pub(super) details: String,
}

impl Site {
    pub(super) fn start(world: &mut World, options: &WorldOptions) -> Self {
        let nodes = world.add_cluster(options);
        let web = world.call("c0", async |web| web).at(&nodes);
        let admin = world.call("c0", {
            let web = web.clone();
            async move |_| web.any(&mut Random::new(0, "admin"))
        });
        let site = Self {
            door: world.door(&nodes[0]),
            nodes,
            web,
            admin,
            known: Known::new(),
            released: BTreeSet::new(),
            has_own_bucket: false,
            listed: Mutex::default(),
        };
        site.wait_until_ready(world);
        site
    }

    pub(super) fn snapshot(&self, world: &mut World) -> Snapshot {
        let disks = world.archive_of(&self.nodes);
        self.wait_until_ready(world);
        Snapshot {
            nodes: self.nodes.clone(),
            disks,
            known: self.known.clone(),
            released: self.released.clone(),
            has_own_bucket: self.has_own_bucket,
        }
    }

    pub(super) fn roll_back(&mut self, world: &mut World, snapshot: &Snapshot) {
        world.roll_back(&self.nodes, &snapshot.disks);
        self.known.clone_from(&snapshot.known);
        self.released.clone_from(&snapshot.released);
        self.has_own_bucket = snapshot.has_own_bucket;
        self.wait_until_ready(world);
    }

    fn wait_until_ready(&self, world: &mut World) {
        let nodes = self.nodes.clone();
        let admin = self.admin.clone();
        world.call("c0", async move |web| {
            for client in Vec::from_iter(nodes.iter().map(|node| web.only(node)).chain([admin])) {
                while client.buckets().await.is_err() {
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
            }
        });
    }

    pub(super) async fn objects(&self) -> Checked<Vec<Stored>> {
        let mut all = Vec::new();
        for bucket in BUCKETS {
            let versions: Vec<_> =
                self.admin.versions_under(bucket, "").try_collect().await.map_err(unexpected)?;
            all.extend(versions.into_iter().map(|version| Stored {
                bucket,
                body: (!version.delete_marker).then_some(version.info.hash),
                details: format!("{:?} {:?}", version.retention, version.info.metadata),
                key: version.info.key,
                id: version.version_id,
                is_current: version.current,
                is_held: version.legal_hold,
            }));
        }
        self.listed.lock().extend(all.iter().map(|stored| (stored.key.clone(), stored.id.clone())));
        Ok(all)
    }

    /// Whether a numbered version of the key was here, and is not among those of `now`.
    pub(super) fn has_purged(&self, key: &str, now: &[Stored]) -> bool {
        let is_gone = |id: &String| id != "null" && now.iter().all(|it| it.key != key || it.id != *id);
        self.listed.lock().iter().any(|(listed, id)| listed == key && is_gone(id))
    }

    pub(super) async fn standbys(&self) -> Checked<Vec<String>> {
        Ok(self.admin.buckets_and_standbys().await.map_err(unexpected)?.1)
    }

    pub(super) async fn deleted_buckets(&self) -> Checked<Vec<&'static str>> {
        let own = self.admin.buckets().await.map_err(unexpected)?;
        Ok(BUCKETS
            .into_iter()
            .filter(|name| own.iter().all(|it| it.name != *name || it.created_unix_ms == 0))
            .collect())
    }

    /// Changes with every write of the settings.
    pub(super) async fn settings_version(&self) -> Checked<String> {
        let calls = holdfast::MirrorCalls::new(&self.web.any(&mut Random::new(0, "version")));
        Ok(calls.export_settings(String::new()).await.map_err(unexpected)?.version)
    }

    /// The current objects that anybody can read.
    pub(super) async fn published(&self) -> Checked<Vec<Stored>> {
        let mut objects = self.objects().await?;
        for bucket in BUCKETS {
            let is_public = self.admits(&Caller::Anonymous { bucket }).await?;
            objects.retain(|it| it.is_current && (is_public || it.bucket != bucket));
        }
        Ok(objects)
    }

    /// Whether the caller may read, whether or not the object is there.
    pub(super) async fn admits(&self, caller: &Caller) -> Checked<bool> {
        match caller {
            Caller::Anonymous { bucket } => self.serves(&format!("/o/{bucket}/{PROBED}")).await,
            Caller::Link { url, .. } => self.serves(&url[url.find("/o/").unwrap_or(0)..]).await,
            Caller::Key { token, .. } => self.lets_list(BUCKETS[0], token).await,
            Caller::SignedIn { bucket, secret } => {
                self.lets_list(bucket, &jwt(&issuer_named("default", *secret), "ann", "")).await
            }
            Caller::Grant { bucket, id } => {
                self.lets_list(
                    bucket,
                    &format!("hfa_{bucket}_{id}_{}", jwt(&issuer_named("guests", 0), "bob", "")),
                )
                .await
            }
            Caller::User { name, secret } => self.admits_user(name.clone(), secret.clone()).await,
        }
    }

    async fn serves(&self, path: &str) -> Checked<bool> {
        let answer = self.web.request_any(Request::get(path), &mut Random::new(0, path), ANSWER_WITHIN).await;
        match answer.map(|answer| answer.status().as_u16()) {
            Some(200 | 404) => Ok(true),
            Some(401 | 403) => Ok(false),
            status => Err(unexpected(format!("{self} answers {path} with {status:?}"))),
        }
    }

    /// A public bucket lets nobody list.
    async fn lets_list(&self, bucket: &str, token: &str) -> Checked<bool> {
        let client = self.web.any(&mut Random::new(0, token));
        client.set_token(token).expect("it is plain text");
        let options = holdfast::ListOptions { prefix: "shared/".to_owned(), ..Default::default() };
        match client.list(bucket, options).map_err(unexpected)?.next_page().await {
            Err(error) if matches!(error.code(), Code::Unauthenticated | Code::Forbidden) => Ok(false),
            listed => listed.map(|_| true).map_err(unexpected),
        }
    }

    /// As S3's gate does for a signed request. The user's policy allows a bucket that is never public.
    async fn admits_user(&self, name: String, secret: String) -> Checked<bool> {
        let (api, _) = self.door.apis().map_err(unexpected)?;
        let read = async move {
            let Some(key) = api.s3_key(&name).await?.filter(|key| key.secret == secret) else {
                return Ok(false);
            };
            let mut principal = Principal::anonymous(None, None).signed(false);
            api.admit(&mut principal, Some(&key.token), 1).await?;
            api.versions(&RequestContext::new(principal))
                .marker(&ObjectName::new("private", PROBED)?)
                .await
                .map(|_| true)
        };
        match self.door.run(Box::pin(read)).await.map_err(unexpected)? {
            Err(error) if matches!(error.code, Code::Unauthenticated | Code::Forbidden) => Ok(false),
            read => read.map_err(unexpected),
        }
    }
}

impl Snapshot {
    pub(super) fn is_of(&self, site: &Site) -> bool {
        self.nodes == site.nodes
    }
}

/// The name of its first node.
impl fmt::Display for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.nodes[0])
    }
}

pub(super) fn bodies(objects: &[Stored]) -> BTreeSet<[u8; 32]> {
    objects.iter().filter_map(|stored| stored.body).collect()
}
