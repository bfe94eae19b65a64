//! One node's admission of writes under one quota.
//!
//! On the totals that it has, a node admits only its share of the remaining quota. Every other decision, and so every
//! refusal, is made on totals that were requested after the write arrived.

use super::Usage;

/// The shares of all other nodes together are at most one part in this many of the quota. That is the overshoot, beside
/// writes that are in flight at the same time.
const OVERSHOOT_PARTS: u64 = 4;

/// The totals of a prefix, and this node's writes that they may lack.
#[derive(Clone, Copy, Debug, Default)]
pub struct Meter {
    totals: Usage,
    /// What this node may admit on those totals is the remaining quota divided by this. 0: there are no totals yet.
    parts: u64,
    /// Of writes in flight.
    reserved: u64,
    /// Of writes that ended after the totals were requested. A refused or abandoned one counts too: it may have happened.
    ended: u64,
}

/// What a write does to the usage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Demand {
    /// How far the object is.
    pub stage: Stage,
    /// Of the object, as far as it is known.
    pub size: u64,
    /// The bytes that it adds.
    pub adds: u64,
    /// Of the object that it replaces.
    pub replaces: u64,
    /// Of the source of a rename, if that is under the same quota.
    pub moves: u64,
}

/// How far the object of a write is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// Bytes for an unfinished upload.
    Upload,
    /// A whole object.
    Put,
    /// An upload becomes an object. Its bytes count already, so other uploads do not stand in its way.
    Commit,
}

/// A decision on fresh totals.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// It fits.
    Admit,
    /// It fits unless this node's other writes take effect, which the totals may include already. Refresh after one ends.
    Wait,
    /// It does not fit.
    Refuse,
}

impl Meter {
    /// The latest totals.
    pub fn totals(&self) -> Usage {
        self.totals
    }

    /// The bytes of ended writes that totals requested now will include.
    pub fn ended(&self) -> u64 {
        self.ended
    }

    /// Totals have arrived. `ended` is what [`Self::ended`] was when they were requested, after the previous ones had
    /// arrived. `nodes` admit writes.
    pub fn on_totals(&mut self, totals: Usage, ended: u64, nodes: usize) {
        self.totals = totals;
        self.ended -= ended;
        self.parts = (OVERSHOOT_PARTS * (nodes as u64).saturating_sub(1)).max(1);
    }

    /// Whether `bytes` of an object of `size` can be admitted without fresh totals.
    pub fn is_within_share(&self, limit: u64, bytes: u64, size: u64) -> bool {
        let share = limit.saturating_sub(self.totals.charged_bytes()).checked_div(self.parts);
        self.totals.padded_bytes.saturating_add(size) <= limit
            && share.is_some_and(|share| self.unseen().saturating_add(bytes) <= share)
    }

    /// Decides on totals that were requested after the write arrived.
    pub fn judge(&self, limit: u64, Demand { stage, size, adds, replaces, moves }: Demand) -> Verdict {
        if stage != Stage::Upload && size <= replaces {
            return Verdict::Admit;
        }
        let objects = self.totals.padded_bytes;
        let used = if stage == Stage::Commit { objects } else { self.totals.charged_bytes() };
        // A user who is over the quota may still upload a smaller replacement. A rename gets no such allowance: its delete
        // may never happen.
        let ceiling = if moves == 0 { limit.max(objects) } else { limit };
        let fits = |unseen: u64| {
            let after = used.saturating_add(unseen).saturating_add(adds).max(objects.saturating_add(size));
            after <= ceiling.saturating_add(replaces + moves)
        };
        match (fits(self.unseen()), fits(0)) {
            (true, _) => Verdict::Admit,
            (false, true) => Verdict::Wait,
            (false, false) => Verdict::Refuse,
        }
    }

    /// As it will be once so many bytes of unfinished uploads are gone.
    pub fn without_uploads(mut self, bytes: u64) -> Self {
        self.totals.upload_bytes = self.totals.upload_bytes.saturating_sub(bytes);
        self
    }

    /// A write was admitted.
    pub fn on_admitted(&mut self, bytes: u64) {
        self.reserved += bytes;
    }

    /// It has ended, in any way.
    pub fn on_ended(&mut self, bytes: u64) {
        self.reserved -= bytes;
        self.ended += bytes;
    }

    fn unseen(&self) -> u64 {
        self.reserved + self.ended
    }
}
