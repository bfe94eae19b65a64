//! Polls the health of all members for the status, and removes a member whose seat was handed over.

use std::time::Duration;

use etcd_client::{Client, Member};
use futures_util::future::join_all;
use holdfast_proto::v1::EtcdMember;
use node_env::Ambient as _;
use node_env::real::RealAmbient;
use node_server::host::Host;
use tokio::time::sleep;

use super::members::{Members, Roll, knock};
use super::seats::Address;

const POLL_EVERY: Duration = Duration::from_secs(3);
/// While a member is down or leaving, an operator's command may be waiting.
const POLL_SOON: Duration = Duration::from_secs(1);
/// A leaving member that misses fewer polls in a row may only be slow or restarting.
const DEAD_AFTER_POLLS: u32 = 8;
/// Under this prefix and its URL, each member keeps the expiry of its certificate.
const EXPIRIES: &str = "/holdfast-certificates/";

pub(super) async fn run(members: &Members, host: &Host) {
    let mut missed_polls = 0;
    loop {
        let began_unix_ms = RealAmbient.unix_ms();
        let seats = members.seats.all();
        let mut seen = join_all(seats.iter().map(|seat| look_at_seat(members, host, seat))).await;
        if let Some(url) = seen.iter().find(|member| member.healthy).map(|member| member.url.clone()) {
            let roll = members.roll_at(url).await;
            if seats != members.seats.all() {
                continue;
            }
            match roll {
                Ok(roll) => {
                    // After an error, the next poll tries again.
                    drop(members.restore_seats(&roll).await);
                    release_unseated(members, host, &roll, &mut seen, missed_polls).await;
                }
                // Until the list is read again, a leaving member may still be in it.
                Err(_) => seen.extend(
                    host.status
                        .borrow()
                        .etcd_members
                        .iter()
                        .filter(|it| it.leaving)
                        .map(|it| EtcdMember { healthy: false, ..it.clone() }),
                ),
            }
        }
        let is_missed = seen.iter().any(|member| member.leaving && !member.healthy);
        missed_polls = if is_missed { missed_polls + 1 } else { 0 };
        let is_calm = seen.iter().all(|member| member.healthy && !member.leaving && !member.cut_off);
        host.status.send_modify(|status| {
            status.etcd_members = seen;
            status.etcd_polled_unix_ms = began_unix_ms;
        });
        sleep(if is_calm { POLL_EVERY } else { POLL_SOON }).await;
    }
}

/// Members talk on a second port, which a firewall may close alone. That goes unnoticed while a third member leads.
async fn look_at_seat(members: &Members, host: &Host, seat: &Address) -> EtcdMember {
    let member = look(members, host, seat.client_url()).await;
    let needs_link = member.healthy && members.own().is_some_and(|own| own != *seat);
    let cut_off = needs_link && knock(seat).await.is_err();
    EtcdMember { cut_off, ..member }
}

async fn look(members: &Members, host: &Host, url: String) -> EtcdMember {
    let key = format!("{EXPIRIES}{url}");
    let is_own = members.own().is_some_and(|own| own.client_url() == url);
    let expiry = host.status.borrow().etcd_certificate_expires_unix_s;
    // A linearizable read, which needs a voter with a quorum.
    let read = async |client: &mut Client| {
        let stored = client.get(&*key, None).await?;
        let stored = stored.kvs().first().and_then(|it| it.value_str().ok()?.parse().ok());
        if is_own && stored != Some(expiry) {
            drop(client.put(&*key, expiry.to_string(), None).await);
        }
        Ok((stored, client.status().await?.version().to_owned()))
    };
    let read = members.ask(&url, read).await;
    let healthy = read.is_ok();
    let (stored, version) = read.unwrap_or_default();
    let known = host
        .status
        .borrow()
        .etcd_members
        .iter()
        .find(|it| it.url == url)
        .map(|it| it.certificate_expires_unix_s);
    EtcdMember {
        url,
        healthy,
        version,
        certificate_expires_unix_s: stored.or(known).unwrap_or(0),
        leaving: false,
        cut_off: false,
    }
}

/// Adds the members without a seat to `seen`. A healthy one is removed once its successor votes. A dead one goes first, because
/// etcd adds no member while one is down.
async fn release_unseated(
    members: &Members,
    host: &Host,
    roll: &Roll,
    seen: &mut Vec<EtcdMember>,
    missed_polls: u32,
) {
    let are_seats_filled = seen.iter().all(|member| member.healthy);
    let has_seat =
        |member: &Member| members.seats.all().iter().any(|seat| member.peer_urls() == [seat.peer_url()]);
    for member in roll.listed.iter().filter(|member| !has_seat(member)) {
        let url = member.client_urls().iter().chain(member.peer_urls()).next().cloned().unwrap_or_default();
        let state = EtcdMember { leaving: true, ..look(members, host, url).await };
        if roll.is_recorded
            && (are_seats_filled || !state.healthy && missed_polls >= DEAD_AFTER_POLLS)
            && members.remove(roll, member.id()).await.is_ok()
        {
            tracing::info!(url = state.url, "removed a retired machine's member from etcd");
        } else {
            seen.push(state);
        }
    }
}
