//! Faults in words, for reports.

use std::fmt;

use super::Fault;
use crate::disk::DiskFault;

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cut { a, b } => write!(f, "{a} and {b} do not reach each other"),
            Self::CutOneWay { from, to } => write!(f, "what {from} sends to {to} is lost"),
            Self::Isolate { node } => write!(f, "{node} reaches nobody"),
            Self::CutFromPeers { node } => write!(f, "{node} reaches no other node"),
            Self::CutClient { client, node } => write!(f, "{client} and {node} do not reach each other"),
            Self::CutRegistry { node } => write!(f, "{node} does not reach the registry"),
            Self::Split { left } => {
                write!(f, "{} and the other nodes do not reach each other", left.join(", "))
            }
            Self::Swizzle { node } => write!(f, "links of {node} are cut one by one"),
            Self::Flap { a, b, every_ms } => {
                write!(f, "the link of {a} and {b} comes and goes every {every_ms} ms")
            }
            Self::SlowLink { a, b, ms } => write!(f, "packets between {a} and {b} take {ms} ms longer"),
            Self::Loss { of_thousand } => write!(f, "{of_thousand} of 1000 packets are lost"),
            Self::Reset { host, of_thousand } => {
                write!(f, "{of_thousand} of 1000 packets of {host} have their connection reset")
            }
            Self::NarrowLink { a, b, bytes_per_ms } => {
                write!(f, "the link of {a} and {b} carries {bytes_per_ms} bytes in a millisecond")
            }
            Self::Kill { node } => write!(f, "{node} is killed"),
            Self::KillAll => write!(f, "all nodes are killed"),
            Self::CrashLoop { node, every_ms } => write!(f, "{node} is killed every {every_ms} ms"),
            Self::Stop { node } => write!(f, "{node} is asked to stop"),
            Self::StopCutShort { node, after_ms } => {
                write!(f, "{node} is asked to stop and loses its power {after_ms} ms later")
            }
            Self::RollingRestart => write!(f, "all nodes are restarted, one after the other"),
            Self::Upgrade { node } => write!(f, "{node} is stopped and started in another version"),
            Self::RollingUpgrade => {
                write!(f, "all nodes are started in another version, one after the other")
            }
            Self::Freeze { node } => write!(f, "{node} stands still"),
            Self::Stutter { node, on_ms, off_ms } => {
                write!(f, "{node} runs for {on_ms} ms, stands still for {off_ms} ms, and so on")
            }
            Self::ClientVanishes { client } => write!(f, "{client} vanishes, another takes its place"),
            Self::PowerLoss { node } => write!(f, "{node} loses its power"),
            Self::PowerLossAll => write!(f, "all nodes lose their power"),
            Self::TornPower { node, changes, new_log } => {
                let since = if *new_log { " after its log begins another file" } else { "" };
                write!(f, "{node} loses its power at change {changes} of its disk{since}")
            }
            Self::TornStart { node, changes } => {
                write!(
                    f,
                    "{node} loses its power at change {changes} of its disk when it starts for the first time"
                )
            }
            Self::RegistrySetBack => {
                write!(
                    f,
                    "all nodes are killed, and the registry is set back to before a change of the layout"
                )
            }
            Self::RegistryStart { fault } => {
                write!(f, "the registry misbehaves while the nodes start for the first time: {fault}")
            }
            Self::Relayout { unseen_by: None } => write!(f, "an operator changes the layout"),
            Self::Relayout { unseen_by: Some(node) } => {
                write!(f, "an operator changes the layout while {node} does not reach the registry")
            }
            Self::Restore => write!(f, "all data folders are archived, and restored at the end"),
            Self::Move { to } => write!(f, "the keys begin to move to {}", to.join(", ")),
            Self::AimedAt { point, blow, .. } => write!(f, "{blow:?} strikes a node where {point}"),
            Self::Buggify { only_delays: true, .. } => write!(f, "single calls are delayed"),
            Self::Buggify { .. } => write!(f, "single calls are delayed, fail or lose their answers"),
            Self::Aimed { blow, .. } => {
                write!(f, "nodes that reach certain coverage points are struck: {blow:?}")
            }
            Self::NewDisk { node } => write!(f, "the disk of {node} is replaced by an empty one"),
            Self::DiskFull { node, room } => write!(f, "the disk of {node} has room for {room} bytes more"),
            Self::SyncFails { node } => write!(f, "a sync of the log of {node} fails"),
            Self::DiskSlow { node } => write!(f, "the disk of {node} is slow"),
            Self::DiskStall { node } => write!(f, "the disk of {node} does nothing for a while"),
            Self::Disk { node, fault, files, one_in } => {
                let where_ = files.title();
                match fault {
                    DiskFault::Rot if *one_in == 1 => {
                        write!(f, "bits of {where_} rot on the disk of {node}")
                    }
                    fault => {
                        write!(f, "on the disk of {node}, of {where_}: {}, one in {one_in}", fault.title())
                    }
                }
            }
            Self::ClockForward { node, ms } => write!(f, "the wall clock of {node} is set {ms} ms forward"),
            Self::ClockBack { node, ms } => write!(f, "the wall clock of {node} is set {ms} ms back"),
            Self::ClockDrift { node, ms_per_s } => {
                write!(f, "the wall clock of {node} gains {ms_per_s} ms in a second")
            }
            Self::RegistryDown => write!(f, "the registry's process is gone"),
            Self::RegistryDark => write!(f, "the registry's machine has no power"),
            Self::Registry { fault } => write!(f, "the registry misbehaves: {fault}"),
            Self::Burst { client } => write!(f, "{client} asks for many things at once"),
            Self::Crowd { client } => write!(f, "{client} changes and deletes a key many times at once"),
            Self::ListingStorm { client } => write!(f, "{client} lists many times at once"),
            Self::LargeBodies { client } => write!(f, "{client} sends large bodies"),
        }
    }
}
