//! The layout as the registry holds it: JSON that a person can read, one node and one partition per line.
//!
//! ```json
//! {
//! "format":1,"cluster":"9c41e00b7d52f3a8","version":3,"replication":3,
//! "nodes":{
//! "5f02":{"id":"5f02…","zone":"a","capacity":1000000},
//! …
//! },
//! "partitions":[
//! {"partition":0,"config":1,"replicas":["5f02","91c0","d3aa"]},
//! {"partition":1,"config":12521168376,"replicas":["5f02","91c0","d3aa"],"next":["5f02","91c0","e7b1"]},
//! …
//! ]}
//! ```
//!
//! A node is named once in full; partitions use a short label, the beginning of its id. 1024 partitions with three
//! replicas take 65 to 75 KiB, far below etcd's 1.5 MiB. A node that is to hold nothing says why: `"leaving":"drained"`
//! or `"away"`. A lost node is drained, as releases up to 0.3.0 read it, and has `"lost":true`.
//! A partition that waits for its turn to move has `"queued"` in place of `"next"`.
//! While nothing is to move, `"paused":true` stands beside the replication.
//!
//! A layout that uses erasure coding has format 2, which earlier releases refuse. The wanted code is `"coding":"4+2"`, beside the
//! replication. A partition has `"coding":"converting"`, or its code and `"slots"`: one for each replica, then for each newcomer.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use holdfast_core::coding::{Coding, Slot, Slots};
use holdfast_core::error::Invalid;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{Layout, Leaving, Member, PartitionLayout};
use holdfast_core::register::Quorum;
use holdfast_core::term::ConfigVersion;
use serde::{Deserialize, Serialize};

use super::node_json::{LABEL_BYTES_MAX, check_text};
use super::store::VALUE_BYTES_MAX;

/// Most nodes in a layout, and most registrations that are followed.
pub const NODES_MAX: usize = 1000;
/// Most replicas of one partition: more cost every write more than they can give.
pub const REPLICAS_MAX: usize = 15;
/// Without erasure coding.
const FORMAT: u32 = 1;
const FORMAT_CODED: u32 = 2;
const CONVERTING: &str = "converting";
/// Fewest digits of a label.
const LABEL_DIGITS_MIN: usize = 4;

#[derive(Deserialize)]
struct LayoutJson<'a> {
    format: u32,
    /// Older layouts have none.
    #[serde(default)]
    cluster: Cow<'a, str>,
    version: u64,
    replication: u8,
    #[serde(default)]
    coding: Option<String>,
    #[serde(default)]
    paused: bool,
    nodes: BTreeMap<String, MemberJson>,
    #[serde(borrow)]
    partitions: Vec<PartitionJson<'a>>,
}

#[derive(Serialize, Deserialize)]
struct MemberJson {
    id: String,
    zone: String,
    capacity: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    leaving: Option<LeavingJson>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    lost: bool,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum LeavingJson {
    Drained,
    Away,
}

#[derive(Serialize, Deserialize)]
struct PartitionJson<'a> {
    partition: u32,
    config: u64,
    #[serde(borrow)]
    replicas: Vec<Label<'a>>,
    #[serde(default, borrow, skip_serializing_if = "Option::is_none")]
    next: Option<Vec<Label<'a>>>,
    #[serde(default, borrow, skip_serializing_if = "Option::is_none")]
    queued: Option<Vec<Label<'a>>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    coding: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    slots: Vec<u8>,
}

/// There are thousands in a layout: they are not copied.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Label<'a>(#[serde(borrow)] Cow<'a, str>);

#[derive(Deserialize)]
struct FormatJson {
    format: u32,
}

/// Answers a newer format with what to do, before its unknown fields confuse anybody.
pub(super) fn check_format(json: &str, known: u32, what: &str) -> Result<(), Invalid> {
    let found: FormatJson = serde_json::from_str(json)
        .map_err(|error| Invalid::owned(format!("{what} cannot be read: {error}")))?;
    if found.format == known { Ok(()) } else { Err(other_format(what, found.format, known)) }
}

fn other_format(what: &str, found: u32, known: u32) -> Invalid {
    Invalid::owned(format!(
        "{what} has format {found}, this node reads format {known}: run a newer version of it"
    ))
}

impl From<Leaving> for LeavingJson {
    fn from(leaving: Leaving) -> Self {
        match leaving {
            Leaving::Drained | Leaving::Lost => Self::Drained,
            Leaving::Away => Self::Away,
        }
    }
}

impl From<LeavingJson> for Leaving {
    fn from(leaving: LeavingJson) -> Self {
        match leaving {
            LeavingJson::Drained => Self::Drained,
            LeavingJson::Away => Self::Away,
        }
    }
}

/// The layout's JSON. Errors when the layout breaks a rule or is too large.
pub fn encode_layout(layout: &Layout) -> Result<String, Invalid> {
    check_layout(layout)?;
    let labels = labels(layout);
    let names = |ids: &[NodeId]| ids.iter().map(|id| Label(Cow::Borrowed(&labels[id]))).collect::<Vec<_>>();
    let mut text = String::with_capacity(80 * layout.partitions.len());
    let Layout { cluster, version, replication, .. } = layout;
    let paused = if layout.paused { "\"paused\":true," } else { "" };
    let format = if layout.uses_coding() { FORMAT_CODED } else { FORMAT };
    let coding = layout.code.map(|code| format!("\"coding\":\"{code}\",")).unwrap_or_default();
    writeln!(
        text,
        "{{\n\"format\":{format},\"cluster\":\"{cluster:016x}\",\"version\":{version},\"replication\":{replication},{coding}{paused}\n\"nodes\":{{"
    )
    .expect("a String takes all");
    for (index, (id, member)) in layout.nodes.iter().enumerate() {
        let json = MemberJson {
            id: id.to_string(),
            zone: member.zone.clone(),
            capacity: member.capacity,
            leaving: member.leaving.map(LeavingJson::from),
            lost: member.leaving == Some(Leaving::Lost),
        };
        let comma = if index + 1 < layout.nodes.len() { "," } else { "" };
        writeln!(text, "\"{}\":{}{comma}", labels[id], line(&json)).expect("a String takes all");
    }
    text.push_str("},\n\"partitions\":[\n");
    for (partition, place) in Partition::all().zip(&layout.partitions) {
        let json = PartitionJson {
            partition: u32::from(partition.number()),
            config: place.config.0,
            replicas: names(&place.replicas),
            next: place.next.as_deref().map(names),
            queued: layout.queued.get(&partition).map(|goal| names(goal)),
            coding: match &place.coding {
                Coding::Off => None,
                Coding::Converting => Some(CONVERTING.to_owned()),
                Coding::On(slots) => Some(slots.code().to_string()),
            },
            slots: slots_of(place),
        };
        let comma = if partition.number() + 1 < Partition::COUNT { "," } else { "" };
        writeln!(text, "{}{comma}", line(&json)).expect("a String takes all");
    }
    text.push_str("]}\n");
    if text.len() > VALUE_BYTES_MAX {
        return Err(Invalid::owned(format!(
            "the layout takes {} bytes, the registry holds at most {VALUE_BYTES_MAX}: use fewer replicas",
            text.len()
        )));
    }
    Ok(text)
}

/// The layout from its JSON, checked.
pub fn decode_layout(json: &str) -> Result<Layout, Invalid> {
    if json.len() > VALUE_BYTES_MAX {
        return Err(Invalid::owned(format!("the layout is longer than {VALUE_BYTES_MAX} bytes")));
    }
    let json: LayoutJson = match serde_json::from_str(json) {
        Ok(LayoutJson { format, .. }) if ![FORMAT, FORMAT_CODED].contains(&format) => {
            return Err(other_format("the layout", format, FORMAT_CODED));
        }
        Ok(layout) => layout,
        Err(error) => {
            check_format(json, FORMAT, "the layout")
                .or_else(|_| check_format(json, FORMAT_CODED, "the layout"))?;
            return Err(Invalid::owned(format!("the layout cannot be read: {error}")));
        }
    };
    let mut nodes = BTreeMap::new();
    let mut by_label = BTreeMap::new();
    for (label, member) in json.nodes {
        let id: NodeId = member.id.parse()?;
        let leaving = if member.lost { Some(Leaving::Lost) } else { member.leaving.map(Leaving::from) };
        if nodes.insert(id, Member { zone: member.zone, capacity: member.capacity, leaving }).is_some() {
            return Err(Invalid::owned(format!("the layout names node {id} twice")));
        }
        by_label.insert(label, id);
    }
    let ids = |labels: &[Label<'_>]| -> Result<Vec<NodeId>, Invalid> {
        let find = |Label(label): &Label<'_>| {
            by_label.get(&**label).copied().ok_or_else(|| {
                Invalid::owned(format!("the layout uses the label {label:?}, which none of its nodes has"))
            })
        };
        labels.iter().map(find).collect()
    };
    let mut partitions = Vec::with_capacity(json.partitions.len());
    let mut queued = BTreeMap::new();
    for (index, place) in json.partitions.iter().enumerate() {
        if usize::try_from(place.partition) != Ok(index) {
            return Err(Invalid::owned(format!(
                "the layout has partition {} where {index} must be",
                place.partition
            )));
        }
        let mut decoded = PartitionLayout::new(ConfigVersion(place.config), ids(&place.replicas)?);
        decoded.next = place.next.as_deref().map(ids).transpose()?;
        decoded.coding = coding_of(place, &decoded)?;
        partitions.push(decoded);
        if let Some(goal) = &place.queued {
            queued.insert(Partition::new(place.partition)?, ids(goal)?);
        }
    }
    let LayoutJson { version, replication, paused, .. } = json;
    let cluster = if json.cluster.is_empty() { "0" } else { &*json.cluster };
    let cluster = u64::from_str_radix(cluster, 16).map_err(|_| {
        Invalid::owned(format!("the layout's cluster is {:?}: it must be 16 hex digits", json.cluster))
    })?;
    let code = json.coding.as_deref().map(str::parse).transpose()?;
    let layout = Layout { cluster, version, replication, code, paused, nodes, partitions, queued };
    check_layout(&layout)?;
    Ok(layout)
}

fn slots_of(place: &PartitionLayout) -> Vec<u8> {
    let Coding::On(slots) = &place.coding else { return Vec::new() };
    Quorum::new(place).voters().iter().filter_map(|node| Some(slots.of(*node)?.0)).collect()
}

fn coding_of(json: &PartitionJson<'_>, place: &PartitionLayout) -> Result<Coding, Invalid> {
    let code = match json.coding.as_deref() {
        None => return Ok(Coding::Off),
        Some(CONVERTING) => return Ok(Coding::Converting),
        Some(code) => code.parse()?,
    };
    let by_node =
        Quorum::new(place).voters().iter().copied().zip(json.slots.iter().copied().map(Slot)).collect();
    Slots::new(code, by_node, place).map(Coding::On).ok_or_else(|| {
        Invalid::owned(format!(
            "the replicas of partition {} do not have each slot of {code} once",
            json.partition
        ))
    })
}

/// The rules every layout keeps, whoever made it.
pub fn check_layout(layout: &Layout) -> Result<(), Invalid> {
    if layout.version == 0 {
        return Err(Invalid::new("the layout has version 0: the first one is 1"));
    }
    if layout.nodes.is_empty() || layout.nodes.len() > NODES_MAX {
        return Err(Invalid::owned(format!(
            "the layout has {} nodes: 1 to {NODES_MAX} are possible",
            layout.nodes.len()
        )));
    }
    if layout.replication == 0 || usize::from(layout.replication) > REPLICAS_MAX {
        return Err(Invalid::owned(format!(
            "the layout has replication {}: 1 to {REPLICAS_MAX} are possible",
            layout.replication
        )));
    }
    if let Some(code) = layout.code.filter(|code| code.replication() != layout.replication) {
        return Err(Invalid::owned(format!(
            "the layout has coding {code} with replication {}",
            layout.replication
        )));
    }
    for (id, member) in &layout.nodes {
        check_text("zone", &member.zone, LABEL_BYTES_MAX)?;
        if member.capacity == 0 {
            return Err(Invalid::owned(format!("the layout gives node {id} a capacity of 0 bytes")));
        }
    }
    if layout.partitions.len() != usize::from(Partition::COUNT) {
        return Err(Invalid::owned(format!(
            "the layout has {} partitions: it must have {}",
            layout.partitions.len(),
            Partition::COUNT
        )));
    }
    for (partition, place) in Partition::all().zip(&layout.partitions) {
        check_replicas(layout, partition, &place.replicas)?;
        if let Some(next) = &place.next {
            check_replicas(layout, partition, next)?;
        }
    }
    for (partition, goal) in &layout.queued {
        check_replicas(layout, *partition, goal)?;
        if layout.partition(*partition).next.is_some() {
            return Err(Invalid::owned(format!("partition {partition} is both moving and queued to move")));
        }
    }
    Ok(())
}

/// Whether `next` can have come from `last`, at whatever distance. A registry that was emptied or restored from an old
/// copy can hold a valid layout that gives the same config to other replicas: two majorities that never meet.
pub fn check_successor(last: &Layout, next: &Layout) -> Result<(), Invalid> {
    const ASK: &str = "was the registry emptied, or restored from an old backup?";
    if next.cluster != last.cluster {
        return Err(Invalid::owned(format!(
            "the layout is of cluster {:016x}, not of {:016x}",
            next.cluster, last.cluster
        )));
    }
    if next.version < last.version {
        return Err(Invalid::owned(format!(
            "the layout went back from version {} to {}: {ASK}",
            last.version, next.version
        )));
    }
    if next.version == last.version && next != last {
        return Err(Invalid::owned(format!(
            "two different layouts have the same version {}: {ASK}",
            last.version
        )));
    }
    for (partition, (old, new)) in Partition::all().zip(last.partitions.iter().zip(&next.partitions)) {
        if new != old && new.config.changes() <= old.config.changes() {
            return Err(Invalid::owned(format!(
                "the layout changes the current or next replicas of partition {partition} without a \
                 higher config: {ASK}"
            )));
        }
    }
    Ok(())
}

fn check_replicas(layout: &Layout, partition: Partition, replicas: &[NodeId]) -> Result<(), Invalid> {
    if replicas.is_empty() || replicas.len() > REPLICAS_MAX {
        return Err(Invalid::owned(format!(
            "the layout gives partition {partition} {} replicas: 1 to {REPLICAS_MAX} are possible",
            replicas.len()
        )));
    }
    for (index, id) in replicas.iter().enumerate() {
        if !layout.nodes.contains_key(id) {
            return Err(Invalid::owned(format!(
                "the layout gives partition {partition} to node {id}, which is not among its nodes"
            )));
        }
        if replicas[..index].contains(id) {
            return Err(Invalid::owned(format!("the layout gives partition {partition} twice to node {id}")));
        }
    }
    Ok(())
}

/// The shortest beginnings of the ids, all of one length, that tell the nodes apart.
fn labels(layout: &Layout) -> BTreeMap<NodeId, String> {
    let texts: Vec<(NodeId, String)> = layout.nodes.keys().map(|id| (*id, id.to_string())).collect();
    let apart = |digits: usize| {
        let short: BTreeSet<&str> = texts.iter().map(|(_, text)| &text[..digits]).collect();
        short.len() == texts.len()
    };
    let digits = (LABEL_DIGITS_MIN..32).find(|digits| apart(*digits)).unwrap_or(32);
    texts.iter().map(|(id, text)| (*id, text[..digits].to_string())).collect()
}

fn line(json: &impl Serialize) -> String {
    serde_json::to_string(json).expect("strings and numbers always encode")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(nodes: u128, replicas: usize) -> Layout {
        let ids: Vec<NodeId> = (0..nodes).map(|n| NodeId((n + 1) * 0x1111_0000_0000_0000_0000)).collect();
        let place = |p: Partition| PartitionLayout {
            config: ConfigVersion(1),
            coding: Default::default(),
            replicas: (0..replicas).map(|r| ids[(p.index() + r) % ids.len()]).collect(),
            next: p.number().is_multiple_of(100).then(|| ids[..replicas].to_vec()),
        };
        Layout {
            cluster: 0xf00d,
            version: 3,
            replication: u8::try_from(replicas).unwrap(),
            code: None,
            paused: false,
            nodes: ids
                .iter()
                .map(|id| (*id, Member { zone: "a".into(), capacity: 9, leaving: None }))
                .collect(),
            partitions: Partition::all().map(place).collect(),
            queued: [(Partition::new(7).unwrap(), ids[..replicas].to_vec())].into(),
        }
    }

    #[test]
    fn a_layout_is_read_back_as_it_was_written() {
        for (nodes, replicas) in [(1, 1), (3, 3), (50, 3), (500, 7)] {
            let layout = layout(nodes, replicas);
            let json = encode_layout(&layout).unwrap();
            assert!(json.len() < VALUE_BYTES_MAX / 2, "{nodes} nodes: {} bytes", json.len());
            assert_eq!(decode_layout(&json).unwrap(), layout);
        }
    }

    #[test]
    fn a_coded_layout_has_format_2_and_each_slot_once() {
        let nodes = layout(4, 3)
            .nodes
            .into_iter()
            .map(|(id, member)| (id, Member { zone: id.to_string(), ..member }));
        let mut coded =
            holdfast_core::placement::first_coded_layout(&nodes.collect(), "2+1".parse().unwrap()).unwrap();
        let replicas = coded.partitions[0].replicas.clone();
        let newcomer = *coded.nodes.keys().find(|id| !replicas.contains(id)).unwrap();
        coded.partitions[0] =
            coded.partitions[0].followed_by(replicas.clone(), Some(vec![newcomer, replicas[0], replicas[2]]));
        coded.partitions[1].coding = Coding::Converting;
        let json = encode_layout(&coded).unwrap();
        assert_eq!(decode_layout(&json).unwrap(), coded);
        for part in [
            r#""format":2"#,
            r#""replication":3,"coding":"2+1","#,
            r#""coding":"2+1","slots":[0,1,2,1]}"#,
            r#""coding":"converting"}"#,
        ] {
            assert!(json.contains(part), "{part}");
        }
        for wrong in ["[0,1,1,1]", "[0,1,2,0]", "[0,1,2]", "[0,3,2,3]"] {
            assert!(decode_layout(&json.replacen("[0,1,2,1]", wrong, 1)).is_err(), "{wrong}");
        }
        assert!(decode_layout(&json.replacen("\"replication\":3", "\"replication\":4", 1)).is_err());
    }

    #[test]
    fn format_1_looks_like_this() {
        let mut small = Layout { queued: BTreeMap::new(), ..layout(1, 1) };
        small.nodes =
            [(NodeId(0x5f02 << 112), Member { zone: "a".into(), capacity: 9, leaving: None })].into();
        for place in &mut small.partitions {
            *place = PartitionLayout {
                config: ConfigVersion(1),
                coding: Default::default(),
                replicas: vec![NodeId(0x5f02 << 112)],
                next: None,
            };
        }
        let json = encode_layout(&small).unwrap();
        let head = "{\n\"format\":1,\"cluster\":\"000000000000f00d\",\"version\":3,\"replication\":1,\n\"nodes\":{\n\"5f02\":{\"id\":\"5f020000000000000000000000000000\",\"zone\":\"a\",\"capacity\":9}\n},\n\"partitions\":[\n{\"partition\":0,\"config\":1,\"replicas\":[\"5f02\"]},\n";
        assert!(json.starts_with(head), "{}", &json[..300]);
        assert!(json.ends_with("{\"partition\":1023,\"config\":1,\"replicas\":[\"5f02\"]}\n]}\n"));
        let older = json.replace("\"cluster\":\"000000000000f00d\",", "");
        assert_eq!(decode_layout(&older).unwrap(), Layout { cluster: 0, ..small });
    }

    #[test]
    fn layouts_that_break_a_rule_are_refused() {
        let good = encode_layout(&layout(3, 3)).unwrap();
        let first = good.find("{\"partition\":0").unwrap();
        let line_end = first + good[first..].find('\n').unwrap() + 1;
        let replicas = &good[first..line_end];
        let label = &replicas[replicas.find("[\"").unwrap() + 2..replicas.find("\",").unwrap()];
        for (what, bad) in [
            ("a newer format", good.replacen("\"format\":1", "\"format\":3", 1)),
            ("no partition 0", good.replacen(replicas, "", 1)),
            (
                "an unknown label",
                good.replacen(&format!("\"replicas\":[\"{label}\""), "\"replicas\":[\"zzzz\"", 1),
            ),
            (
                "a node twice",
                good.replacen("\"replicas\":[", &format!("\"replicas\":[\"{label}\",\"{label}\","), 1),
            ),
            ("queued twice", good.replacen("\"next\":[", &format!("\"queued\":[\"{label}\"],\"next\":["), 1)),
            ("queued for nobody", good.replacen("\"queued\":[", "\"queued\":[\"zzzz\",", 1)),
            ("no capacity", good.replacen("\"capacity\":9", "\"capacity\":0", 1)),
            ("version 0", good.replacen("\"version\":3", "\"version\":0", 1)),
            ("replication 0", good.replacen("\"replication\":3", "\"replication\":0", 1)),
            ("a cut text", good[..good.len() - 5].to_string()),
            ("nothing", String::new()),
        ] {
            assert_ne!(bad, good, "{what}: the test changed nothing");
            assert!(decode_layout(&bad).is_err(), "{what} was accepted");
        }
    }

    #[test]
    fn what_cannot_have_come_from_the_last_layout_is_found() {
        let last = layout(5, 3);
        let later = |change: &dyn Fn(&mut Layout)| {
            let mut next = Layout { version: 4, ..last.clone() };
            change(&mut next);
            check_successor(&last, &next)
        };
        assert_eq!(check_successor(&last, &last), Ok(()));
        // Two majorities under one config must never differ.
        let moving = |next: &mut Layout| next.partitions[7].next = Some(last.partitions[8].replicas.clone());
        assert!(later(&moving).is_err());
        assert_eq!(
            later(&|next| {
                moving(next);
                next.partitions[7].config = ConfigVersion(2);
            }),
            Ok(())
        );
        let moved = |next: &mut Layout| next.partitions[7].replicas = last.partitions[8].replicas.clone();
        assert!(later(&moved).is_err());
        assert_eq!(
            later(&|next| {
                moved(next);
                next.partitions[7].config = ConfigVersion(2);
            }),
            Ok(())
        );
        assert!(later(&|next| next.partitions[7].config = ConfigVersion(0)).is_err());
        assert!(later(&|next| next.version = 2).is_err());
        assert!(later(&|next| next.cluster += 1).is_err());
        let twin = |next: &mut Layout| {
            next.version = last.version;
            next.partitions[7].config = ConfigVersion(2);
        };
        assert!(later(&twin).is_err());
    }

    #[test]
    fn ids_with_one_beginning_still_have_labels_of_their_own() {
        let mut layout = Layout { queued: BTreeMap::new(), ..layout(2, 2) };
        let (a, b) = (NodeId(0xabcd_ef01 << 96), NodeId(0xabcd_ef02 << 96));
        layout.nodes =
            [a, b].map(|id| (id, Member { zone: String::new(), capacity: 1, leaving: None })).into();
        for place in &mut layout.partitions {
            *place = PartitionLayout::new(ConfigVersion(1), vec![b, a]);
        }
        let json = encode_layout(&layout).unwrap();
        assert!(json.contains("[\"abcdef02\",\"abcdef01\"]"));
        assert_eq!(decode_layout(&json).unwrap(), layout);
    }
}
