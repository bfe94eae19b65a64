//! Finds the nodes that an operator names: by machine, disk, zone or id.

use std::collections::BTreeSet;
use std::path::Path;

use holdfast::NodeId;
use holdfast_proto::v1::{NodeStatus, StatusResponse};

use crate::failure::Failure;

/// The host of a URL or of `host:port`, in lower case and without brackets.
pub fn host_in(address: &str) -> String {
    address.parse::<http::Uri>().ok().and_then(|uri| uri.host().map(plain)).unwrap_or_default()
}

/// The name of a node's machine. `holdfast init` also makes that its zone, which stays known when the address does not.
pub fn machine_of(node: &NodeStatus) -> String {
    if node.peer_address.is_empty() { plain(&node.zone) } else { host_in(&node.peer_address) }
}

/// Errors for a name that fits no node, or that has two meanings.
pub fn named(status: &StatusResponse, names: &[String]) -> Result<Vec<NodeId>, Failure> {
    let mut nodes = BTreeSet::new();
    for name in names {
        for id in ids_of(status, name.trim())? {
            nodes.insert(id.parse()?);
        }
    }
    Ok(nodes.into_iter().collect())
}

fn ids_of<'a>(status: &'a StatusResponse, name: &str) -> Result<Vec<&'a str>, Failure> {
    let ids = |fits: &dyn Fn(&NodeStatus) -> bool| {
        Vec::from_iter(status.nodes.iter().filter(|node| fits(node)).map(|node| &*node.node_id))
    };
    let on_machine = ids(&|node| {
        let is_disk = |(host, folder): (&str, &str)| {
            plain(host) == machine_of(node)
                && (folder.is_empty() || Path::new(folder) == Path::new(&node.folder))
        };
        plain(name) == machine_of(node) || name.rsplit_once(':').is_some_and(is_disk)
    });
    let with_prefix = ids(&|node| !name.is_empty() && node.node_id.starts_with(name));
    let in_zone = ids(&|node| node.zone == name || name.strip_suffix(':') == Some(&node.zone));
    let refusal = match (on_machine.len(), with_prefix.len()) {
        (0, 1..) if !in_zone.is_empty() && in_zone != with_prefix => format!(
            "{name} is a zone, and also begins a node id: give `{name}:` for the zone, or a longer prefix"
        ),
        (0, 1) => return Ok(with_prefix),
        (1.., 0) => return Ok(on_machine),
        (0, 0) if !in_zone.is_empty() => return Ok(in_zone),
        (0, 0) => format!(
            "no node id begins with {name}, and no machine, disk or zone has that name: `holdfast cluster status` lists them"
        ),
        (0, _) => format!("several node ids begin with {name}: give a longer prefix"),
        _ => format!(
            "{name} is a machine, and also begins a node id: give `{name}:` for the machine, or a longer prefix"
        ),
    };
    Err(Failure::usage(refusal))
}

fn plain(host: &str) -> String {
    host.trim_matches(['[', ']']).to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_one_meaning() {
        let nodes =
            [("a1", "b:1", "/x"), ("a2", "b:2", "/y"), ("b3", "[fd00::1]:1", ""), ("c4", "C.example:1", "")];
        let nodes = nodes.map(|(id, address, folder)| NodeStatus {
            node_id: id.into(),
            peer_address: address.into(),
            folder: folder.into(),
            zone: "rack".into(),
            ..Default::default()
        });
        let status = StatusResponse { nodes: nodes.into(), ..Default::default() };
        for (name, ids) in [
            ("b:", "a1 a2"),
            ("b:/y/", "a2"),
            ("fd00::1", "b3"),
            ("c.Example", "c4"),
            ("c", "c4"),
            ("rack", "a1 a2 b3 c4"),
        ] {
            assert_eq!(ids_of(&status, name).unwrap().join(" "), ids);
        }
        for name in ["a", "b", "", "b:/z", "d"] {
            assert!(ids_of(&status, name).is_err(), "{name}");
        }
    }

    #[test]
    fn a_zone_is_not_taken_for_a_node_whose_id_begins_with_its_name() {
        let nodes = [("a1", "b"), ("b2", "a")].map(|(id, zone)| NodeStatus {
            node_id: id.into(),
            peer_address: "host:1".into(),
            zone: zone.into(),
            ..Default::default()
        });
        let status = StatusResponse { nodes: nodes.into(), ..Default::default() };
        assert!(ids_of(&status, "a").is_err());
        assert_eq!(ids_of(&status, "a:").unwrap(), ["b2"]);
        assert_eq!(ids_of(&status, "a1").unwrap(), ["a1"]);
    }

    #[test]
    fn a_node_that_is_its_own_zone_has_its_full_id_as_a_name() {
        let node = NodeStatus {
            node_id: "a1".into(),
            zone: "a1".into(),
            peer_address: "host:1".into(),
            ..Default::default()
        };
        let status = StatusResponse { nodes: vec![node], ..Default::default() };
        assert_eq!(ids_of(&status, "a1").unwrap(), ["a1"]);
    }
}
