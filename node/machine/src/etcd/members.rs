//! etcd's member API: how a machine with a seat gets into the cluster, and how one without leaves it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::time::Duration;

use etcd_client::{Client, Compare, CompareOp, Error, Member, MemberAddOptions, Txn, TxnOp};
use futures_util::future::{join_all, select_ok};
use node_env::Ambient as _;
use node_env::real::RealAmbient;
use node_server::registry::Upkeep;
use node_server::registry::etcd::EtcdConfig;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::seats::{Address, Seats};

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The default of `--initial-cluster-token`.
const USUAL_TOKEN: &str = "etcd-cluster";

/// A client of each member.
pub(super) struct Members {
    pub(super) config: EtcdConfig,
    pub(super) clients: RefCell<BTreeMap<String, Client>>,
    pub(super) seats: Seats,
    pub(super) own_host: String,
    pub(super) upkeep_key: String,
}

/// What a member with a quorum has said.
pub(super) struct Roll {
    url: String,
    pub(super) listed: Vec<Member>,
    /// Whether the seats are from a handover that etcd has recorded, and not only from this machine's files.
    pub(super) is_recorded: bool,
}

impl Roll {
    pub(super) fn member_at(&self, address: &Address) -> Option<&Member> {
        self.listed.iter().find(|member| member.peer_urls() == [address.peer_url()])
    }

    /// Whether the member at this address has ever served in this cluster.
    pub(super) fn knows(&self, address: &Address) -> bool {
        self.member_at(address).is_some_and(|member| !member.client_urls().is_empty())
    }
}

impl Members {
    /// This machine's seat.
    pub(super) fn own(&self) -> Option<Address> {
        self.seats.all().into_iter().find(|seat| seat.host.eq_ignore_ascii_case(&self.own_host))
    }

    /// Asks the other machines, and follows the seats that they have recorded. Errors unless they have a quorum.
    pub(super) async fn roll(&self) -> Result<Roll, String> {
        let mut others = self.seats.all();
        others.retain(|seat| !seat.host.eq_ignore_ascii_case(&self.own_host));
        if others.is_empty() {
            return Err("there is no other member".to_owned());
        }
        let asked = others.iter().map(|other| Box::pin(self.roll_at(other.client_url())));
        Ok(select_ok(asked).await?.0)
    }

    pub(super) async fn roll_at(&self, url: String) -> Result<Roll, String> {
        // The read is linearizable, and so the list after it is current too.
        let read = async |client: &mut Client| {
            Ok((client.get(&*self.upkeep_key, None).await?, client.member_list().await?))
        };
        let (stored, list) = self.ask(&url, read).await?;
        let upkeep =
            Upkeep::decode(stored.kvs().first().and_then(|it| it.value_str().ok()).unwrap_or_default());
        self.seats.follow(&upkeep.etcd_seats)?;
        Ok(Roll { url, listed: list.members().to_vec(), is_recorded: !upkeep.etcd_seats.is_empty() })
    }

    /// Records earlier handovers again in an etcd that was rebuilt. A machine that was off since before them needs that.
    pub(super) async fn restore_seats(&self, roll: &Roll) -> Result<(), String> {
        let seats = self.seats.all();
        let are_members =
            seats.len() == roll.listed.len() && seats.iter().all(|seat| roll.member_at(seat).is_some());
        if roll.is_recorded || !are_members || !self.seats.were_handed_over() {
            return Ok(());
        }
        let key = &*self.upkeep_key;
        let write = async |client: &mut Client| {
            let stored = client.get(key, None).await?;
            let stored = stored.kvs().first();
            let mut upkeep = Upkeep::decode(stored.and_then(|it| it.value_str().ok()).unwrap_or_default());
            if upkeep.etcd_seats.is_empty() {
                upkeep.etcd_seats = seats.iter().map(Address::client_url).collect();
                let is_unchanged =
                    Compare::mod_revision(key, CompareOp::Equal, stored.map_or(0, |it| it.mod_revision()));
                client
                    .txn(Txn::new().when([is_unchanged]).and_then([TxnOp::put(key, upkeep.encode(), None)]))
                    .await?;
            }
            Ok(())
        };
        self.ask(&roll.url, write).await
    }

    /// etcd's flags for the first members. It ignores them once it has data.
    pub(super) fn founding(&self, token: &str) -> Vec<String> {
        let mut flags = initial("new", self.seats.all().iter().map(|it| (&*it.host, it.peer_url())));
        flags.push(format!("--initial-cluster-token={token}"));
        flags
    }

    /// Errors unless the cluster may be founded: no member serves, and most machines can be reached.
    ///
    /// An unreachable machine may still have the old cluster's data. The token then gives the new cluster another id, so that the
    /// two never exchange votes. Founders that see the same within the same hour get the same token.
    pub(super) async fn founding_token(&self) -> Result<String, String> {
        let seats = self.seats.all();
        let looks = seats.iter().map(async |seat| {
            // Members serve no client before their first quorum.
            if self.ask(&seat.client_url(), async |client| client.member_list().await).await.is_ok() {
                return Err(format!("{} has etcd's data, but no quorum", seat.host));
            }
            let is_up = knock(seat)
                .await
                .map_or_else(|error| error.kind() == ErrorKind::ConnectionRefused, |()| true);
            Ok((!is_up).then_some(&*seat.host))
        });
        let absent: Vec<_> =
            join_all(looks).await.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>()?;
        match absent.len() {
            0 => Ok(USUAL_TOKEN.to_owned()),
            count if 2 * count < seats.len() => {
                Ok(format!("without-{}-{}", absent.join("-"), RealAmbient.unix_ms() / 3_600_000))
            }
            _ => Err(format!("cannot reach {}", absent.join(" and "))),
        }
    }

    /// Makes a place for a member without data, and answers its flags. Each step can be repeated after an error.
    pub(super) async fn join(&self, own: &Address, mut roll: Roll) -> Result<Vec<String>, String> {
        // It has forgotten its votes, so its id must not return.
        if let Some(old) = roll.member_at(own).filter(|_| roll.knows(own)).map(Member::id) {
            self.remove(&roll, old).await?;
            tracing::warn!("removed this machine's former member from etcd");
            roll.listed.retain(|it| it.id() != old);
        }
        if roll.member_at(own).is_none() {
            if !roll.is_recorded && roll.listed.len() >= self.seats.all().len() {
                return Err("other machines hold all seats: correct the setting etcd".to_owned());
            }
            let add = async |client: &mut Client| {
                client.member_add([own.peer_url()], Some(MemberAddOptions::new().with_is_learner())).await
            };
            roll.listed = self.ask(&roll.url, add).await?.member_list().to_vec();
        }
        let urls = Vec::from_iter(roll.listed.iter().map(|it| it.peer_urls().concat()));
        Ok(initial("existing", urls.iter().map(|url| (node_server::host_of(url), url.clone()))))
    }

    /// Makes the member a voter, unless it is one. Errors until it has caught up.
    pub(super) async fn promote(&self, own: &Address, roll: &Roll) -> Result<(), String> {
        if let Some(member) = roll.member_at(own).filter(|member| member.is_learner()) {
            self.ask(&roll.url, async |client| client.member_promote(member.id()).await).await?;
            tracing::info!("this machine's member of etcd votes again");
        }
        Ok(())
    }

    /// etcd itself refuses a removal that would cost its quorum.
    pub(super) async fn remove(&self, roll: &Roll, id: u64) -> Result<(), String> {
        self.ask(&roll.url, async |client| client.member_remove(id).await).await.map(drop)
    }

    pub(super) async fn version_at(&self, url: &str) -> Option<String> {
        Some(self.ask(url, async |client| client.status().await).await.ok()?.version().to_owned())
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
}

/// Connects to the port on which a member hears the others.
pub(super) async fn knock(seat: &Address) -> io::Result<()> {
    timeout(CALL_TIMEOUT, TcpStream::connect(format!("{}:{}", seat.host, seat.port + 1))).await?.map(drop)
}

fn initial<'a>(state: &str, members: impl Iterator<Item = (&'a str, String)>) -> Vec<String> {
    let members = Vec::from_iter(members.map(|(name, url)| format!("{name}={url}"))).join(",");
    vec![format!("--initial-cluster-state={state}"), format!("--initial-cluster={members}")]
}
