//! The order of everything: terms, ballots, versions.

use alloc::string::String;
use core::fmt;
use core::str::FromStr;

use crate::error::Invalid;
use crate::ids::NodeId;

/// Counts the changes of one partition's replica list, in its upper half: the lower one tells apart what has followed
/// the same list. A term carries it, so a new config outranks everything older.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ConfigVersion(pub u64);

impl ConfigVersion {
    const TAG_BITS: u32 = 32;

    /// How many configs there have been with it. The first ones have no lower half.
    pub fn changes(self) -> u64 {
        match self.0 >> Self::TAG_BITS {
            0 => self.0,
            changes => changes,
        }
    }

    /// The config after this one, which has `nodes`, the first `replicas` of them now and the others next. Never the
    /// same after two others.
    pub fn next<'a>(self, nodes: impl Iterator<Item = &'a NodeId>, replicas: usize) -> Self {
        self.next_tagged(nodes, replicas, &[])
    }

    /// As [`Self::next`], and different for each `coding`.
    pub(crate) fn next_tagged<'a>(
        self,
        nodes: impl Iterator<Item = &'a NodeId>,
        replicas: usize,
        coding: &[u8],
    ) -> Self {
        let mut hash = blake3::Hasher::new();
        hash.update(&self.0.to_le_bytes());
        hash.update(&(replicas as u64).to_le_bytes());
        for node in nodes {
            hash.update(&node.0.to_le_bytes());
        }
        hash.update(coding);
        let mut tag = [0; 4];
        hash.finalize_xof().fill(&mut tag);
        Self(((self.changes() + 1) << Self::TAG_BITS) | u64::from(u32::from_le_bytes(tag)))
    }
}

/// A partition's write-leadership, ordered by config, then round, then node.
///
/// Never used again after a restart of its node: whoever comes back prepares a new one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Term {
    /// The replica list that its majorities are of.
    pub config: ConfigVersion,
    /// Rises with every takeover.
    pub round: u64,
    /// Who leads in it.
    pub node: NodeId,
}

impl Term {
    /// Below every term that anyone leads in.
    pub const ZERO: Self = Self { config: ConfigVersion(0), round: 0, node: NodeId(0) };

    /// Above every term of the configs before `config`, and below all that anyone leads in under it: who has promised
    /// it follows no older leader any more, and hinders no new one.
    pub fn opening(config: ConfigVersion) -> Self {
        Self { config, ..Self::ZERO }
    }

    /// The lowest term of `node` in `config` that outranks `self`.
    pub fn next(self, config: ConfigVersion, node: NodeId) -> Self {
        if config > self.config {
            Self { config, round: 1, node }
        } else {
            Self { config: self.config, round: self.round + 1, node }
        }
    }
}

impl fmt::Debug for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}@{:x}", self.config.0, self.round, self.node.0)
    }
}

/// One proposal: unique, because a leader never gives a sequence number twice within its term.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Ballot {
    /// The leadership that made it.
    pub term: Term,
    /// Counts proposals within the term, over all keys of the partition, from 1.
    pub seq: u64,
}

impl Ballot {
    /// Below every proposal: what a key has before its first write.
    pub const ZERO: Self = Self { term: Term::ZERO, seq: 0 };
}

impl fmt::Debug for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}#{}", self.term, self.seq)
    }
}

/// Which write a record is of: the ballot at which it was first decided. It never changes when a later leader
/// completes the record under a higher ballot. Users see its text: opaque, totally ordered per key, the ETag.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub Ballot);

impl fmt::Debug for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v{:?}", self.0)
    }
}

impl fmt::Display for Version {
    /// `config-round-seq-node` in hex without leading zeros.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_text())
    }
}

impl Version {
    /// Its text.
    pub fn to_text(&self) -> String {
        let Ballot { term, seq } = self.0;
        let mut text = String::with_capacity(56);
        // By hand: with `write!` this is a tenth of a listing.
        for number in [term.config.0.into(), term.round.into(), seq.into(), term.node.0] {
            let digits = (number | 1).ilog2() / 4;
            let digit = |at: u32| char::from(b"0123456789abcdef"[(number >> (4 * at)) as usize & 15]);
            text.extend((0..=digits).rev().map(digit));
            text.push('-');
        }
        text.pop();
        text
    }
}

impl FromStr for Version {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        const WHAT: Invalid = Invalid::new("not a version: pass one exactly as it was returned");
        // Only the canonical text is accepted, so that equal versions have equal texts.
        let number = |part: Option<&[u8]>, digits: usize| -> Result<u128, Invalid> {
            let part = part.ok_or(WHAT)?;
            if part.is_empty() || part.len() > digits || (part.len() > 1 && part[0] == b'0') {
                return Err(WHAT);
            }
            part.iter().try_fold(0, |number, digit| match digit {
                b'0'..=b'9' | b'a'..=b'f' => Ok(number << 4 | u128::from((digit & 15) + 9 * (digit >> 6))),
                _ => Err(WHAT),
            })
        };
        let narrow = |value: u128| u64::try_from(value).map_err(|_| WHAT);
        let mut parts = text.as_bytes().split(|byte| *byte == b'-');
        let config = ConfigVersion(narrow(number(parts.next(), 16)?)?);
        let round = narrow(number(parts.next(), 16)?)?;
        let seq = narrow(number(parts.next(), 16)?)?;
        let node = NodeId(number(parts.next(), 32)?);
        if parts.next().is_some() {
            return Err(WHAT);
        }
        Ok(Self(Ballot { term: Term { config, round, node }, seq }))
    }
}
