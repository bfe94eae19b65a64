//! Three ways to look for a state that is not decodable: all states, random walks, and a given sequence of steps.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::hash::{Hash as _, Hasher};
use std::ops::Range;

use super::model::{Model, Step};
use super::state::State;
use super::walker::Walker;

const WALK_STEPS: usize = 200;

/// The steps that lead to a state that is not decodable.
pub(super) type Counterexample = Vec<Step>;

/// What a search has seen.
#[derive(Default, Debug)]
pub(super) struct Seen {
    pub(super) states: usize,
    /// Whether it has got through all changes of the layout.
    pub(super) has_ended: bool,
}

/// Visits every state, breadth first, so that a counterexample is a shortest one.
pub(super) fn exhaust(model: &Model) -> Result<Seen, Counterexample> {
    let first = model.first();
    let mut came_from = BTreeMap::from([(fingerprint(&first), None)]);
    let mut queue = VecDeque::from([first]);
    let mut has_ended = false;
    while let Some(state) = queue.pop_front() {
        let before = fingerprint(&state);
        has_ended |= model.is_in_last_config(&state);
        for (step, after) in model.successors(&state) {
            let Entry::Vacant(entry) = came_from.entry(fingerprint(&after)) else { continue };
            entry.insert(Some((before, step)));
            if !model.is_decodable(&after) {
                let back = std::iter::successors(Some((before, step)), |(before, _)| came_from[before]);
                let mut steps = Vec::from_iter(back.map(|(_, step)| step));
                steps.reverse();
                return Err(steps);
            }
            queue.push_back(after);
        }
    }
    Ok(Seen { states: came_from.len(), has_ended })
}

/// Makes one random walk for each seed.
pub(super) fn walk(model: &Model, seeds: Range<u64>) -> Result<Seen, Counterexample> {
    let mut seen = Seen::default();
    for seed in seeds {
        let mut walker = Walker::new(seed);
        let mut state = model.first();
        let mut steps = Vec::new();
        while steps.len() < WALK_STEPS {
            let Some((step, after)) = walker.choose(&state, &model.successors(&state)) else { break };
            steps.push(step);
            state = after;
            if !model.is_decodable(&state) {
                return Err(steps);
            }
        }
        seen.states += steps.len();
        seen.has_ended |= model.is_in_last_config(&state);
    }
    Ok(seen)
}

/// The state after these steps. Errors with the first step that the rules refuse.
pub(super) fn replay(model: &Model, steps: &[Step]) -> Result<State, Step> {
    steps.iter().try_fold(model.first(), |state, step| {
        let after = model.successors(&state).into_iter().find(|(possible, _)| possible == step);
        after.map(|(_, after)| after).ok_or(*step)
    })
}

fn fingerprint(state: &State) -> u64 {
    let mut bytes = StateBytes(Vec::with_capacity(256));
    state.hash(&mut bytes);
    bytes.finish()
}

/// Collects a state's fields, since a hash of many single bytes is several times slower.
struct StateBytes(Vec<u8>);

impl Hasher for StateBytes {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn write_u8(&mut self, byte: u8) {
        self.0.push(byte);
    }

    fn write_usize(&mut self, small: usize) {
        self.0.push(u8::try_from(small).unwrap());
    }

    fn finish(&self) -> u64 {
        u64::from_le_bytes(*blake3::hash(&self.0).as_bytes().first_chunk().unwrap())
    }
}
