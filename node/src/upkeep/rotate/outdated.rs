//! Recognizes an outdated copy of the cluster's folder. A rotation from one could hand keys to a retired machine, and would leave
//! no folder with all of the current keys.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_proto::v1::{NodeDetails, NodeStatus};
use node_cli::operator::{machine_of, printable};

use super::Rotation;
use super::certificates::NewCertificates;
use super::disk_key::NewDiskKey;
use super::progress::Progress;
use super::secrets::NewSecrets;
use crate::cluster_folder::ClusterFolder;

/// Errors unless the folder and the `nodes` that take part agree on which machines there are.
pub(super) fn check_machines(folder: &ClusterFolder, nodes: &[&NodeStatus]) -> Result<(), String> {
    let hosts = BTreeSet::from_iter(nodes.iter().map(|node| machine_of(node)));
    // A standalone node and pods have no folders of their own.
    if !hosts.iter().any(|host| folder.has_machine(host)) {
        return Ok(());
    }
    for host in hosts.iter().filter(|host| !folder.is_retired(host)) {
        let mut own = nodes.iter().filter(|node| machine_of(node) == *host);
        // `retire` may have been interrupted between the drain and its record.
        let fault = if own.all(|node| node.leaving == "drained") {
            format!(
                "{host} is drained, but not retired in this directory. Unless the directory is an outdated copy, run \
                 `holdfast cluster retire {host}` and stop that machine, or `holdfast cluster undrain {host}`"
            )
        } else if !folder.has_machine(host) {
            format!(
                "{host} has no directory here. Unless this one is an outdated copy, run `holdfast cluster invite {host}`"
            )
        } else {
            continue;
        };
        return Err(printable(&fault));
    }
    Ok(())
}

/// Errors if the folder has a machine whose retirement it has missed. That machine may be off, or have joined again by itself.
pub(super) fn check_retirements(
    folder: &ClusterFolder,
    recorded: &BTreeMap<String, String>,
) -> Result<(), String> {
    let readmitted = folder.readmitted()?;
    let mut missed = recorded.iter().filter(|(_, id)| !readmitted.contains(*id));
    match missed.find(|(host, _)| folder.has_machine(host) && !folder.is_retired(host)) {
        None => Ok(()),
        Some((host, _)) => Err(format!(
            "{host} was retired, but this directory has no mark of that. Unless the directory is an outdated copy, run `holdfast cluster \
             retire {host}` again beside it. If you have taken that machine back on purpose, add --readmit {host}"
        )),
    }
}

/// Has the folder accept that a machine was retired without it, and was taken back.
pub(super) fn readmit(
    folder: &ClusterFolder,
    host: &str,
    recorded: &BTreeMap<String, String>,
) -> Result<(), String> {
    let id =
        recorded.get(host).ok_or_else(|| format!("{host} was never retired: leave out --readmit {host}"))?;
    if !folder.has_machine(host) || folder.is_retired(host) {
        return Err(format!(
            "--readmit needs the machine's directory: take {host} back with `holdfast cluster invite` first"
        ));
    }
    folder.readmit(id)
}

/// Errors if a node has keys that the folder lacks, of another kind than `R` is about to replace.
pub(super) fn check_other_keys<R: Rotation>(
    folder: &ClusterFolder,
    host: &str,
    node: &NodeDetails,
) -> Result<(), String> {
    check_kind::<NewSecrets>(folder, host, node, R::NAME)?;
    check_kind::<NewDiskKey>(folder, host, node, R::NAME)?;
    check_kind::<NewCertificates>(folder, host, node, R::NAME)
}

fn check_kind<R: Rotation>(
    folder: &ClusterFolder,
    host: &str,
    node: &NodeDetails,
    skipped: &str,
) -> Result<(), String> {
    if R::NAME == skipped {
        return Ok(());
    }
    let Some(unfinished) = Progress::<R>::load(folder)? else {
        return R::check_known(node, &folder.source_of(host));
    };
    let fault = unfinished.rotation.misfit(unfinished.phase, node);
    fault.map_or(Ok(()), |why| Err(why.to_owned()))
}
