//! Reads answers into JSON, and verifies bodies. A body stays where it is: the JSON says where it lies.
//!
//! Long answers (listings, many results) are read window by window: `next` says where the next window must begin.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use holdfast_core::byte_range;
use holdfast_core::client::{Topology, TopologyNode};
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;

use crate::fault::{self, Fault, malformed};
use crate::fields::{Field, Stop, walk};
use crate::json::{JsonObject, array, hex, string};

/// The number of the field `body` in GetResponse.
const BODY_FIELD: u32 = 15;

/// That of `upload`: set where the body comes in chunks.
const UPLOAD_FIELD: u32 = 4;

/// Reads PutResponse.
pub(crate) fn put(message: &[u8]) -> Result<String, Fault> {
    Ok(JsonObject::new().json("info", &Info::read_within(message)?.json()).finish())
}

/// What an object of `size` bytes has of a get's `range`.
pub(crate) fn bytes_wanted(range: &str, size: u64) -> Result<String, Fault> {
    let bytes = byte_range::bytes_wanted(crate::request::byte_range(range)?, size)?;
    Ok(JsonObject::new().number("start", bytes.start).number("end", bytes.end).finish())
}

/// Reads GetResponse, and verifies its body. `bodyAt` is its offset in the message.
pub(crate) fn get(message: &[u8]) -> Result<String, Fault> {
    Ok(got(message, 0)?.finish())
}

/// Reads HeadResponse.
pub(crate) fn head(message: &[u8]) -> Result<String, Fault> {
    let mut replicas = Vec::new();
    let info = Info::read_within(message)?;
    walk(message, |field| {
        if field.number == 2 {
            replicas.push(string(field.text()?));
        }
        Ok::<(), Stop>(())
    })?;
    let replicas = array(replicas.into_iter());
    Ok(JsonObject::new().json("info", &info.json()).json("replicas", &replicas).finish())
}

/// Reads DeleteResponse.
pub(crate) fn delete(message: &[u8]) -> Result<String, Fault> {
    let mut deleted = false;
    walk(message, |field| {
        if field.number == 1 {
            deleted = field.number()? != 0;
        }
        Ok::<(), Stop>(())
    })?;
    Ok(JsonObject::new().flag("deleted", deleted).finish())
}

/// Reads OutcomeResponse.
pub(crate) fn outcome(message: &[u8]) -> Result<String, Fault> {
    let (mut kind, mut version) = (0, "");
    walk(message, |field| {
        match field.number {
            1 => kind = field.number()?,
            2 => version = field.text()?,
            _ => {}
        }
        Ok::<(), Stop>(())
    })?;
    let kind = match kind {
        1 => "committed",
        2 => "fenced",
        3 => "unknown",
        _ => return Err(malformed()),
    };
    Ok(JsonObject::new().string("kind", kind).string("version", version).finish())
}

/// Reads a window of ListResponse. `more` says that the message goes on after it.
pub(crate) fn list(window: &[u8], more: bool) -> Result<String, Fault> {
    let (mut objects, mut prefixes, mut token) = (Vec::new(), Vec::new(), "");
    let next = walk_window(window, more, |field| {
        match field.number {
            1 => objects.push(Info::read(field.bytes()?)?.json()),
            2 => prefixes.push(string(field.text()?)),
            3 => token = field.text()?,
            _ => {}
        }
        Ok(())
    })?;
    Ok(JsonObject::new()
        .json("objects", &array(objects.into_iter()))
        .json("prefixes", &array(prefixes.into_iter()))
        .string("token", token)
        .number("next", next)
        .finish())
}

/// Reads a window of PutManyResponse.
pub(crate) fn put_many(window: &[u8], more: bool) -> Result<String, Fault> {
    many(window, more, |_, value| Ok(JsonObject::new().json("info", &Info::read(value)?.json())))
}

/// Reads a window of GetManyResponse; `bodyAt` counts from the start of the window.
pub(crate) fn get_many(window: &[u8], more: bool) -> Result<String, Fault> {
    many(window, more, |at, value| got(value, at))
}

/// Reads StatusResponse.
pub(crate) fn status(message: &[u8]) -> Result<String, Fault> {
    let mut json = JsonObject::new();
    let mut nodes = Vec::new();
    let mut partitions = named_numbers(&[], &PARTITION_COUNTS)?.finish();
    let mut access_warning = "";
    let (mut places, mut paused, mut moves_left_ms) = (Vec::new(), false, 0);
    let mut flags = [false];
    let mut texts = [""; 3];
    let mut numbers = [0; 2];
    walk(message, |field| {
        match field.number {
            1..=3 => texts[field.number as usize - 1] = field.text()?,
            4 | 5 => numbers[field.number as usize - 4] = field.number()?,
            6 => flags[0] = field.number()? != 0,
            7 => nodes.push(node(field.bytes()?)?),
            8 => partitions = named_numbers(field.bytes()?, &PARTITION_COUNTS)?.finish(),
            11 => paused = field.number()? != 0,
            18 => access_warning = field.text()?,
            13 => moves_left_ms = field.number()?,
            14 => places.push(place(field.bytes()?)?),
            _ => {}
        }
        Ok::<(), Stop>(())
    })?;
    for (name, text) in ["cluster", "nodeId", "softwareVersion"].into_iter().zip(texts) {
        json = json.string(name, text);
    }
    Ok(json
        .number("uptimeMs", numbers[0])
        .number("layoutVersion", numbers[1])
        .flag("registryConnected", flags[0])
        .json("nodes", &array(nodes.into_iter()))
        .json("partitions", &partitions)
        .number("movesLeftMs", moves_left_ms)
        .string("accessWarning", access_warning)
        .flag("paused", paused)
        .json("places", &array(places.into_iter()))
        .finish())
}

/// Reads TopologyResponse, checked.
pub(crate) fn topology(message: &[u8]) -> Result<Topology, Fault> {
    let (mut cluster, mut numbers, mut placement) = ("", [0; 3], &[][..]);
    let (mut nodes, mut level) = (Vec::new(), 0);
    walk(message, |field| {
        match field.number {
            1 => cluster = field.text()?,
            2..=4 => numbers[field.number as usize - 2] = field.number()?,
            5 => nodes.push(topology_node(field.bytes()?)?),
            6 => placement = field.bytes()?,
            8 => level = field.number()?,
            _ => {}
        }
        Ok::<(), Fault>(())
    })?;
    let [version, replication, partitions] = numbers;
    let narrow = |number: u64| u32::try_from(number).map_err(|_| malformed());
    let mut topology = Topology::from_parts(
        cluster.into(),
        version,
        narrow(partitions)?,
        narrow(replication)?,
        nodes,
        placement,
    )?;
    topology.feature_level = FeatureLevel::new(narrow(level)?);
    Ok(topology)
}

/// The node's time in TopologyResponse; 0: it is none, or does not say.
pub(crate) fn unix_ms(message: &[u8]) -> u64 {
    let mut unix_ms = 0;
    let walked = walk(message, |field| {
        if field.number == 7 {
            unix_ms = field.number()?;
        }
        Ok::<(), Stop>(())
    });
    walked.map_or(0, |()| unix_ms)
}

fn topology_node(message: &[u8]) -> Result<TopologyNode, Fault> {
    let (mut texts, mut live, mut life) = ([""; 3], false, 0);
    walk(message, |field| {
        match field.number {
            1..=3 => texts[field.number as usize - 1] = field.text()?,
            4 => live = field.number()? != 0,
            5 => life = field.number()?,
            _ => {}
        }
        Ok::<(), Stop>(())
    })?;
    let [id, url, zone] = texts;
    Ok(TopologyNode { id: id.parse()?, url: url.into(), zone: zone.into(), live, life })
}

/// A PartitionPlace.
fn place(message: &[u8]) -> Result<String, Stop> {
    let mut held_by = [const { Vec::new() }; 2];
    walk(message, |field| {
        if let 1 | 2 = field.number {
            let numbers = field.bytes()?.as_chunks().0.iter();
            held_by[field.number as usize - 1] =
                numbers.map(|&bytes| u16::from_be_bytes(bytes).to_string()).collect();
        }
        Ok::<(), Stop>(())
    })?;
    let [replicas, next] = held_by.map(|numbers| array(numbers.into_iter()));
    Ok(JsonObject::new().json("replicas", &replicas).json("next", &next).finish())
}

const PARTITION_COUNTS: [(u32, &str); 5] =
    [(1, "total"), (2, "whole"), (3, "degraded"), (4, "unavailable"), (5, "moving")];

/// A NodeStatus.
fn node(message: &[u8]) -> Result<String, Stop> {
    const TEXTS: [(u32, &str); 6] =
        [(1, "id"), (2, "url"), (3, "zone"), (7, "softwareVersion"), (12, "leaving"), (15, "layoutZone")];
    const NUMBERS: [(u32, &str); 7] = [
        (4, "registered"),
        (5, "reachable"),
        (6, "member"),
        (8, "replicaOf"),
        (9, "leads"),
        (10, "started"),
        (13, "full"),
    ];
    let (mut texts, mut json) = ([""; TEXTS.len()], named_numbers(message, &NUMBERS)?);
    let mut told = None;
    walk(message, |field| {
        if let Some(at) = TEXTS.iter().position(|(number, _)| *number == field.number) {
            texts[at] = field.text()?;
        } else if field.number == 14 {
            told = Some(report(field.bytes()?)?);
        }
        Ok::<(), Stop>(())
    })?;
    if let Some(told) = told {
        json = json.json("report", &told);
    }
    for ((_, name), text) in TEXTS.iter().zip(texts) {
        json = json.string(name, text);
    }
    Ok(json.finish())
}

/// A NodeReport.
fn report(message: &[u8]) -> Result<String, Stop> {
    let mut census = None;
    walk(message, |field| {
        if field.number == 4 {
            census = Some(field.number()?);
        }
        Ok::<(), Stop>(())
    })?;
    let json = named_numbers(message, &[(2, "bytes"), (3, "freeBytes")])?;
    Ok(census.into_iter().fold(json, |json, ms| json.number("censusMsAgo", ms)).finish())
}

/// Numbers (truth values as 0 and 1) of a message, by name.
fn named_numbers(message: &[u8], names: &[(u32, &str)]) -> Result<JsonObject, Stop> {
    let mut numbers = [0; 8];
    walk(message, |field| {
        let at = names.iter().position(|(number, _)| *number == field.number);
        if let Some(number) = at.and_then(|at| numbers.get_mut(at)) {
            *number = field.number()?;
        }
        Ok::<(), Stop>(())
    })?;
    Ok(names
        .iter()
        .zip(numbers)
        .fold(JsonObject::new(), |json, ((_, name), number)| json.number(name, number)))
}

/// Results of PutMany and GetMany: field 1 of each is what `on_object` reads (given where it lies), field 2 an error.
fn many(
    window: &[u8],
    more: bool,
    on_object: impl Fn(usize, &[u8]) -> Result<JsonObject, Fault>,
) -> Result<String, Fault> {
    let mut results = Vec::new();
    let next = walk_window(window, more, |result| {
        if result.number != 1 {
            return Ok(());
        }
        let error = |fault: Fault| JsonObject::new().json("error", &fault.0).finish();
        let mut json = None;
        walk(result.bytes()?, |field| {
            match field.number {
                1 => {
                    let object = on_object(result.at + field.at, field.bytes()?);
                    json = Some(object.map_or_else(error, JsonObject::finish));
                }
                2 => json = Some(error(fault::of_detail(field.bytes()?)?)),
                _ => {}
            }
            Ok::<(), Stop>(())
        })?;
        results.push(json.ok_or_else(malformed)?);
        Ok(())
    })?;
    Ok(JsonObject::new().json("results", &array(results.into_iter())).number("next", next).finish())
}

/// Walks the fields that lie wholly in the window; how many bytes those are. A single field must fit.
fn walk_window<'a>(
    window: &'a [u8],
    more: bool,
    mut on_field: impl FnMut(Field<'a>) -> Result<(), Fault>,
) -> Result<u64, Fault> {
    enum End {
        Stop(Stop),
        Fault(Fault),
    }
    impl From<Stop> for End {
        fn from(stop: Stop) -> Self {
            Self::Stop(stop)
        }
    }
    match walk(window, |field| on_field(field).map_err(End::Fault)) {
        Ok(()) => Ok(window.len() as u64),
        Err(End::Stop(Stop::Partial(at))) if more && at > 0 => Ok(at as u64),
        Err(End::Stop(_)) => Err(malformed()),
        Err(End::Fault(fault)) => Err(fault),
    }
}

/// A GetResponse that lies at `base`.
fn got(message: &[u8], base: usize) -> Result<JsonObject, Fault> {
    let info = Info::read_within(message)?;
    let (mut not_modified, mut upload) = (false, &[][..]);
    let mut body = (message.len(), &[][..]);
    walk(message, |field| {
        match field.number {
            2 => not_modified = field.number()? != 0,
            UPLOAD_FIELD => upload = field.bytes()?,
            BODY_FIELD => body = (field.at, field.bytes()?),
            _ => {}
        }
        Ok::<(), Stop>(())
    })?;
    let (at, body) = body;
    if !not_modified && upload.is_empty() {
        verify(&info, body)?;
    }
    Ok(JsonObject::new()
        .json("info", &info.json())
        .flag("notModified", not_modified)
        .string("upload", &hex(upload))
        .number("bodyAt", (base + at) as u64)
        .number("bodyBytes", body.len() as u64))
}

/// A body must have the object's size and hash.
fn verify(info: &Info<'_>, body: &[u8]) -> Result<(), Fault> {
    if body.len() as u64 != info.numbers.0 || blake3::hash(body).as_bytes() != info.hash {
        let message = "the body was corrupted in transit";
        return Err(Error::new(Code::Integrity, message).into());
    }
    Ok(())
}

/// An ObjectInfo.
struct Info<'a> {
    /// Key, version, content type.
    texts: (&'a str, &'a str, &'a str),
    /// Size, time of modification.
    numbers: (u64, u64),
    hash: &'a [u8],
    metadata: String,
    headers: Option<String>,
    attributes: Option<String>,
}

impl<'a> Info<'a> {
    /// That of a message whose field 1 it is.
    fn read_within(message: &'a [u8]) -> Result<Self, Fault> {
        let mut info = None;
        walk(message, |field| {
            if field.number == 1 {
                info = Some(Self::read(field.bytes()?)?);
            }
            Ok::<(), Fault>(())
        })?;
        info.ok_or_else(malformed)
    }

    fn read(message: &'a [u8]) -> Result<Self, Fault> {
        let mut info = Self {
            texts: ("", "", ""),
            numbers: (0, 0),
            hash: &[],
            metadata: String::new(),
            headers: None,
            attributes: None,
        };
        let (mut metadata, mut headers, mut attributes) = (JsonObject::new(), None, None);
        walk(message, |field| {
            match field.number {
                1 => info.texts.0 = field.text()?,
                2 => info.texts.1 = field.text()?,
                3 => info.numbers.0 = field.number()?,
                4 => info.texts.2 = field.text()?,
                5 | 8 | 9 => {
                    let (mut name, mut value) = ("", "");
                    walk(field.bytes()?, |entry| {
                        match entry.number {
                            1 => name = entry.text()?,
                            2 => value = entry.text()?,
                            _ => {}
                        }
                        Ok::<(), Stop>(())
                    })?;
                    let map = match field.number {
                        5 => &mut metadata,
                        8 => headers.get_or_insert_with(JsonObject::new),
                        _ => attributes.get_or_insert_with(JsonObject::new),
                    };
                    map.add_string(name, value);
                }
                6 => info.hash = field.bytes()?,
                7 => info.numbers.1 = field.number()?,
                _ => {}
            }
            Ok::<(), Stop>(())
        })?;
        info.metadata = metadata.finish();
        info.headers = headers.map(JsonObject::finish);
        info.attributes = attributes.map(JsonObject::finish);
        if info.hash.len() == 32 { Ok(info) } else { Err(malformed()) }
    }

    fn json(&self) -> String {
        let json = JsonObject::new()
            .string("key", self.texts.0)
            .string("version", self.texts.1)
            .number("size", self.numbers.0)
            .string("contentType", self.texts.2)
            .json("metadata", &self.metadata)
            .string("hash", &hex(self.hash))
            .number("modified", self.numbers.1);
        let maps = [("headers", &self.headers), ("attributes", &self.attributes)];
        maps.into_iter()
            .fold(json, |json, (name, map)| map.iter().fold(json, |json, map| json.json(name, map)))
            .finish()
    }
}
