//! Records operators' announcements in the registry: maintenance windows, and handovers of a seat in etcd.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::NodeId;
use holdfast_core::placement::Window;
use holdfast_proto::v1;
use node_cluster::registry::{StoreError, Upkeep};
use node_cluster::{Cluster, ClusterView, host_of, no_layout};

use crate::checker::Checker;
use crate::layout_editor::{NOT_ACCEPTED, known_ids};
use crate::reporter::Reporter;
use crate::survey::Survey;

const MAINTENANCE_MS_MAX: u64 = 30 * 86_400_000;

pub(crate) struct Announcer {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) survey: Arc<Survey>,
    pub(crate) checker: Arc<Checker>,
    pub(crate) reporter: Arc<Reporter>,
}

impl Announcer {
    /// The record is read before the check and written by compare-and-swap, so of two operators only one gets a yes.
    pub(crate) async fn announce(
        &self,
        change: &v1::ChangeLayoutRequest,
    ) -> Result<v1::ChangeLayoutResponse, Error> {
        let rest = v1::ChangeLayoutRequest { maintenance: None, etcd_seat: None, ..change.clone() };
        if rest != v1::ChangeLayoutRequest::default()
            || change.maintenance.is_some() == change.etcd_seat.is_some()
        {
            return Err(Invalid::new("maintenance and etcd_seat each come with no other field").into());
        }
        let view = self.cluster.view().ok_or_else(no_layout)?;
        if self.cluster.peers.identity.gate.level() < FeatureLevel::MERGE {
            return Err(Invalid::new("this needs cluster feature level 5: upgrade every node").into());
        }
        self.survey
            .undisputed(&view.layout, (*view.layout).clone(), &BTreeSet::new())
            .await
            .ok_or(NOT_ACCEPTED)?;
        let unavailable =
            |error: StoreError| Error::owned(Code::Unavailable, format!("the registry: {error}"));
        let (before, revision) = self.cluster.registry.upkeep().await.map_err(unavailable)?;
        let mut upkeep = before.clone();
        let mut response =
            v1::ChangeLayoutResponse { layout_version: view.layout.version, ..Default::default() };
        if let Some(maintenance) = &change.maintenance {
            response.check = Some(self.set_windows(&view, maintenance, &mut upkeep).await?);
        }
        if let Some(handover) = &change.etcd_seat {
            self.hand_over(&view, handover, &mut upkeep).await?;
        }
        if upkeep != before
            && !self.cluster.registry.replace_upkeep(revision, &upkeep).await.map_err(unavailable)?
        {
            return Err(Error::new(Code::Unavailable, "another operator was quicker: try again"));
        }
        Ok(response)
    }

    async fn set_windows(
        &self,
        view: &ClusterView,
        change: &v1::MaintenanceChange,
        upkeep: &mut Upkeep,
    ) -> Result<v1::CheckResult, Error> {
        let check = change.check.clone().unwrap_or_default();
        let nodes = known_ids(view, &check.stopping)?;
        if nodes.is_empty() || change.duration_ms > MAINTENANCE_MS_MAX {
            return Err(Invalid::new("maintenance needs at least one node, and lasts at most 30 days").into());
        }
        if change.duration_ms == 0 {
            let named = BTreeSet::from_iter(
                nodes.iter().filter_map(|node| Some(&view.nodes.get(node)?.peer_address)),
            );
            upkeep
                .windows
                .retain(|node, window| !nodes.contains(node) && !named.contains(&window.peer_address));
            return Ok(v1::CheckResult::default());
        }
        let (result, clocks) = self.checker.check_with_clocks(&check).await?;
        if result != v1::CheckResult::default() {
            return Ok(result);
        }
        // Ended windows are dropped only here, where the check has confirmed the clocks.
        upkeep.windows = self.cluster.windows_open_at(upkeep, clocks.earliest_unix_ms);
        let until_unix_ms = clocks.latest_unix_ms.saturating_add(change.duration_ms);
        for node in &nodes {
            let mut window = window_of(view, *node, &nodes, until_unix_ms);
            // Another operator may hold a longer or a wider one.
            if let Some(held) = upkeep.windows.get(node) {
                window.until_unix_ms = window.until_unix_ms.max(held.until_unix_ms);
                window.is_for_process |= held.is_for_process;
            }
            upkeep.windows.insert(*node, window);
        }
        Ok(result)
    }

    async fn hand_over(
        &self,
        view: &ClusterView,
        handover: &v1::SeatHandover,
        upkeep: &mut Upkeep,
    ) -> Result<(), Invalid> {
        let windows = self.cluster.open_windows(upkeep);
        let seats = &mut upkeep.etcd_seats;
        let from = handover.from.to_ascii_lowercase();
        let to = handover.to.to_ascii_lowercase();
        let members = self.cluster.details().machine.unwrap_or_default().etcd_members;
        if seats.is_empty() {
            seats.extend(members.iter().filter(|it| !it.leaving).map(|it| it.url.clone()));
        }
        let seat_of = |host: &str| seats.iter().position(|url| host_of(url) == host);
        let seat = match (seat_of(&from), seat_of(&to)) {
            (Some(seat), None) => seat,
            // A retry.
            (None, Some(_)) => return Ok(()),
            _ => {
                return Err(Invalid::new(
                    "a seat in etcd goes from a machine that has one to a machine that has none",
                ));
            }
        };
        let is_healthy = |url: &String| members.iter().any(|it| it.url == *url && it.healthy);
        // Giving up a member that is down costs no vote, and another handover may be waiting for just that.
        let costs_vote = is_healthy(&seats[seat]);
        if let Some(url) = seats.iter().find(|url| costs_vote && !is_healthy(url)) {
            return Err(Invalid::owned(format!("etcd is down at {url}: start or retire that machine first")));
        }
        if let Some(host) = windows
            .keys()
            .filter_map(|node| view.host_of(*node))
            .find(|host| !host.eq_ignore_ascii_case(&from))
        {
            return Err(Invalid::owned(format!(
                "{host} is in maintenance: end that before a seat in etcd moves"
            )));
        }
        self.reporter.reports.refresh_reports(Duration::ZERO, v1::Report::default()).await;
        let mut heirs = view.known_nodes();
        heirs.retain(|node| view.host_of(*node).is_some_and(|host| host.eq_ignore_ascii_case(&to)));
        let mut machines = heirs.into_iter().filter_map(|node| self.reporter.details_of(node)?.machine);
        if machines.all(|machine| machine.etcd_version.is_empty()) {
            return Err(Invalid::new(
                "the machine that takes the seat must be up, with run-etcd set and etcd installed",
            ));
        }
        let (_, port) = seats[seat].rsplit_once(':').unwrap_or_default();
        seats[seat] = format!("https://{to}:{port}");
        Ok(())
    }
}

/// The window of `node`, which is one of the `named` nodes.
fn window_of(view: &ClusterView, node: NodeId, named: &BTreeSet<NodeId>, until_unix_ms: u64) -> Window {
    let peer_address = view.nodes.get(&node).map(|entry| entry.peer_address.clone()).unwrap_or_default();
    let process_started_unix_ms = view.occupant_of(&peer_address).map_or(0, |it| it.process_started_unix_ms);
    let mut siblings =
        view.nodes.values().filter(|entry| entry.is_in_process(&peer_address, process_started_unix_ms));
    let is_for_process = siblings
        .all(|entry| view.occupant_of(&entry.peer_address).is_some_and(|it| named.contains(&it.node)));
    Window { until_unix_ms, process_started_unix_ms, peer_address, is_for_process }
}
