//! The part of an operator's check that covers the etcd which Holdfast runs. Each member's machine polls all members, so the
//! polls together also show a cut link between two members that the answering node reaches.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_proto::v1;
use node_cluster::host_of;

/// One machine's last poll of the members.
pub(crate) struct Poll {
    pub(crate) members: Vec<v1::EtcdMember>,
    /// Whether it began after the operator's question.
    pub(crate) is_fresh: bool,
}

/// What is known of etcd. Hosts are in lower case.
pub(crate) struct EtcdCheck {
    pub(crate) own: Poll,
    /// For each machine that answers. `None`: its report is missing.
    pub(crate) peers: BTreeMap<String, Option<Poll>>,
    /// The machines that are about to stop. `None`: the question is whether all members are healthy.
    pub(crate) stopping: Option<BTreeSet<String>>,
}

impl EtcdCheck {
    pub(crate) fn add_to(&self, result: &mut v1::CheckResult) {
        let members = &self.own.members;
        let stops = |url: &str| self.stopping.as_ref().is_some_and(|hosts| hosts.contains(host_of(url)));
        let left = Vec::from_iter(members.iter().filter(|member| member.healthy && !stops(&member.url)));
        let needed = if self.stopping.is_some() { members.len() / 2 + 1 } else { members.len() };
        if left.len() < needed {
            let verb = if self.stopping.is_some() { "would have" } else { "has" };
            result.obstacles.push(format!("etcd {verb} {} of its {} members", left.len(), members.len()));
            let down = members.iter().filter(|member| !member.healthy);
            result.obstacles.extend(down.map(|member| format!("etcd is down at {}", member.url)));
            return;
        }
        let mut is_fresh = self.own.is_fresh;
        for host in left.iter().map(|member| host_of(&member.url)) {
            let Some(Some(poll)) = self.peers.get(host) else {
                // A node before 0.4.0 reports no poll, and a rolling upgrade must be able to wait.
                is_fresh &= self.stopping.is_none();
                continue;
            };
            is_fresh &= poll.is_fresh;
            let is_reached =
                |url: &str| poll.members.iter().any(|it| it.url == url && it.healthy && !it.cut_off);
            let missed = Vec::from_iter(left.iter().filter(|member| !is_reached(&member.url)));
            if left.len() - missed.len() < needed {
                result
                    .obstacles
                    .extend(missed.iter().map(|it| format!("{host} does not reach etcd at {}", it.url)));
            }
        }
        if !is_fresh {
            result.pending.push("the members of etcd have not been polled yet".to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One character for each of a, b and c: `+` is healthy, `-` is silent, and `/` is cut off at its peer port.
    fn poll(states: &str) -> Poll {
        let members = ["a", "b", "c"].into_iter().zip(states.chars()).map(|(host, state)| v1::EtcdMember {
            url: format!("https://{host}:1"),
            healthy: state != '-',
            cut_off: state == '/',
            ..Default::default()
        });
        Poll { members: members.collect(), is_fresh: true }
    }

    /// Asks b, which reaches all members.
    fn ask(stopping: Option<&str>, of_a: Option<Poll>) -> v1::CheckResult {
        let peers = [("a", of_a), ("b", Some(poll("+++"))), ("c", Some(poll("+++")))];
        let check = EtcdCheck {
            own: poll("+++"),
            peers: peers.map(|(host, poll)| (host.to_owned(), poll)).into(),
            stopping: stopping.map(|host| [host.to_owned()].into()),
        };
        let mut result = v1::CheckResult::default();
        check.add_to(&mut result);
        result
    }

    #[test]
    fn the_remaining_members_must_reach_each_other() {
        assert_eq!(ask(Some("b"), Some(poll("+++"))), v1::CheckResult::default());
        for states in ["++-", "++/"] {
            for stopping in [Some("b"), None] {
                assert_eq!(
                    ask(stopping, Some(poll(states))).obstacles,
                    ["a does not reach etcd at https://c:1"]
                );
            }
            assert_eq!(ask(Some("c"), Some(poll(states))), v1::CheckResult::default());
        }
    }

    #[test]
    fn a_missing_or_old_poll_allows_no_stop() {
        assert_eq!(ask(Some("b"), None).pending.len(), 1);
        assert_eq!(ask(Some("b"), Some(Poll { is_fresh: false, ..poll("+++") })).pending.len(), 1);
        assert_eq!(ask(None, None), v1::CheckResult::default());
    }
}
