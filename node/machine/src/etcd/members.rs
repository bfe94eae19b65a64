//! etcd's member API: how a member without data gets into its cluster.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::time::Duration;

use etcd_client::{Client, Error, Member, MemberAddOptions};
use node_server::registry::etcd::EtcdConfig;
use tokio::net::TcpStream;
use tokio::time::timeout;

const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Of a member, whose name is its host. It listens for the other members on the next port.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
}

/// The members in the settings.
pub(super) struct Members {
    config: EtcdConfig,
    clients: RefCell<BTreeMap<String, Client>>,
    pub(super) all: Vec<Address>,
    pub(super) own: Option<Address>,
}

impl Address {
    pub(super) fn client_url(&self) -> String {
        format!("https://{}:{}", self.host, self.port)
    }

    pub(super) fn peer_url(&self) -> String {
        format!("https://{}:{}", self.host, self.port + 1)
    }
}

impl Members {
    pub(super) fn new(config: EtcdConfig, own_host: &str) -> Result<Self, String> {
        let parse = |url: &String| {
            let (host, port) = url.strip_prefix("https://")?.rsplit_once(':')?;
            Some(Address {
                host: host.to_ascii_lowercase(),
                port: port.parse().ok().filter(|port| (1..u16::MAX).contains(port))?,
            })
        };
        let all = Vec::from_iter(config.endpoints.iter().filter_map(parse));
        if BTreeSet::from_iter(all.iter().map(|it| &it.host)).len() < config.endpoints.len()
            || config.user.is_some()
        {
            return Err("run-etcd needs each address in etcd as https://HOST:PORT, with its own host, and no etcd-user".to_owned());
        }
        Ok(Self {
            own: all.iter().find(|it| it.host.eq_ignore_ascii_case(own_host)).cloned(),
            all,
            config,
            clients: RefCell::default(),
        })
    }

    /// etcd's flags for the first members. It ignores them once it has data.
    pub(super) fn founding(&self) -> [String; 2] {
        initial("new", self.all.iter().map(|it| (&*it.host, it.peer_url())))
    }

    /// Makes a place for a member without data, and answers its flags. Each step can be repeated after an error.
    pub(super) async fn join(&self, own: &Address) -> Result<[String; 2], String> {
        // Members serve no client before their first quorum.
        let Ok(mut listed) = self.list().await else {
            return self.check_reached().await.map(|()| self.founding());
        };
        let is_own = |member: &&Member| member.peer_urls() == [own.peer_url()];
        // It has forgotten its votes, so its id must not return.
        if let Some(old) =
            listed.iter().find(is_own).filter(|it| !it.client_urls().is_empty()).map(Member::id)
        {
            self.ask_others(async |client| client.member_remove(old).await).await?;
            tracing::warn!("removed this machine's former member from etcd");
            listed.retain(|it| it.id() != old);
        }
        if !listed.iter().any(|it| is_own(&it)) {
            let add = async |client: &mut Client| {
                client.member_add([own.peer_url()], Some(MemberAddOptions::new().with_is_learner())).await
            };
            listed = self.ask_others(add).await?.member_list().to_vec();
        }
        Ok(initial(
            "existing",
            listed
                .iter()
                .map(|it| (if is_own(&it) { &own.host } else { it.name() }, it.peer_urls().concat())),
        ))
    }

    /// Makes the member a voter, unless it is one. Errors until it has caught up.
    pub(super) async fn promote(&self, own: &Address) -> Result<(), String> {
        let listed = self.list().await?;
        let member = listed.iter().find(|it| it.peer_urls() == [own.peer_url()]).ok_or("it is not listed")?;
        if member.is_learner() {
            self.ask_others(async |client| client.member_promote(member.id()).await).await?;
            tracing::info!("this machine's member of etcd votes again");
        }
        Ok(())
    }

    pub(super) async fn others_have_quorum(&self) -> bool {
        self.ask_others(async |client| client.get("/", None).await).await.is_ok()
    }

    pub(super) async fn ask<T>(
        &self,
        url: &str,
        call: impl AsyncFn(&mut Client) -> Result<T, Error>,
    ) -> Result<T, String> {
        let asking = async {
            let known = self.clients.borrow_mut().remove(url);
            let mut client = match known {
                Some(client) => client,
                None => {
                    Client::connect([url], Some(self.config.options()?.with_require_leader(false))).await?
                }
            };
            let answer = call(&mut client).await?;
            self.clients.borrow_mut().insert(url.to_owned(), client);
            Ok::<_, Box<dyn std::error::Error>>(answer)
        };
        timeout(CALL_TIMEOUT, asking)
            .await
            .map_err(|_| format!("{url} does not answer"))?
            .map_err(|error| format!("{url}: {error}"))
    }

    /// etcd refuses to found a cluster again only if it reaches a member, so a partition must not pass for a first start.
    async fn check_reached(&self) -> Result<(), String> {
        for Address { host, port } in &self.all {
            let address = format!("{host}:{}", port + 1);
            match timeout(CALL_TIMEOUT, TcpStream::connect(&address))
                .await
                .unwrap_or_else(|late| Err(late.into()))
            {
                Err(error) if error.kind() != ErrorKind::ConnectionRefused => {
                    return Err(format!("cannot reach {address}: {error}"));
                }
                _ => {}
            }
        }
        Ok(())
    }

    async fn list(&self) -> Result<Vec<Member>, String> {
        Ok(self.ask_others(async |client| client.member_list().await).await?.members().to_vec())
    }

    async fn ask_others<T>(&self, call: impl AsyncFn(&mut Client) -> Result<T, Error>) -> Result<T, String> {
        let mut errors = Vec::new();
        for other in self.all.iter().filter(|it| self.own.as_ref() != Some(it)) {
            match self.ask(&other.client_url(), &call).await {
                Err(error) => errors.push(error),
                answer => return answer,
            }
        }
        Err(errors.join("; "))
    }
}

fn initial<'a>(state: &str, members: impl Iterator<Item = (&'a str, String)>) -> [String; 2] {
    let members = Vec::from_iter(members.map(|(name, url)| format!("{name}={url}"))).join(",");
    [format!("--initial-cluster-state={state}"), format!("--initial-cluster={members}")]
}
