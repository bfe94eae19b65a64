//! Faults that strike a node just when it reaches a coverage point. A fault at a random time hardly ever falls between two
//! particular steps of an operation; here each point, however brief or rare, has the same chance.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Fault, Step};
use crate::disk::{DiskFault, FileKind, Strike};
use crate::net::current_host_name;
use crate::plan::{DISK_ERRORS, Plan, PlannedFault};
use crate::random::Random;
use crate::world::{Reflex, World};

/// Of all points, one fault aims at one in so many.
const POINTS_ONE_IN: u64 = 20;
/// A point that a run passes no more often is rare.
const RARE_PASSES_MAX: u64 = 12;
/// One fault strikes at so many at most, once at each.
pub(crate) const STRIKES_MAX: usize = 4;

/// What an aimed fault does to the node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Blow {
    /// `kill -9`.
    Kill,
    /// At once if 0, else at that change of its disk.
    PowerLoss(u64),
    /// The next such operation fails, and the power is lost soon after the node's recovery.
    DiskError(DiskFault),
    /// SIGSTOP.
    Freeze,
    /// It reaches no other node.
    CutFromPeers,
}

impl Blow {
    /// One of each kind, to pick from.
    pub(crate) fn some(random: &mut Random) -> [Self; 6] {
        let (changes, error) = (random.below(4), random.pick(&DISK_ERRORS));
        [
            Self::Kill,
            Self::PowerLoss(changes),
            Self::PowerLoss(changes),
            Self::DiskError(error),
            Self::Freeze,
            Self::CutFromPeers,
        ]
    }
}

pub(super) enum Target {
    /// The points that this salt chooses.
    Some(u64),
    /// This point, after so many passes.
    One(String, u64),
}

struct Aim {
    target: Target,
    blow: Blow,
    lasts: Duration,
    struck: BTreeSet<&'static str>,
}

#[derive(Default)]
struct Aims {
    aims: Vec<Aim>,
    reflexes: Vec<Reflex>,
    /// How often nodes have passed each point, while the plan's faults are on.
    passes: Option<BTreeMap<&'static str, u64>>,
    /// For the run to follow up: node, point, blow and duration.
    hits: Vec<(String, &'static str, Blow, Duration)>,
}

thread_local! {
    static AIMS: RefCell<Aims> = RefCell::default();
}

/// From now until [`disarm`].
pub(super) fn arm(world: &World, target: Target, blow: Blow, lasts: Duration) {
    AIMS.with_borrow_mut(|aims| {
        aims.reflexes = world.reflexes();
        aims.aims.push(Aim { target, blow, lasts, struck: BTreeSet::new() });
    });
}

/// Counts the passes of each point from now on.
pub(crate) fn count() {
    AIMS.with_borrow_mut(|aims| aims.passes = Some(BTreeMap::new()));
}

/// Ends the count, and answers the rare points.
pub(crate) fn rare_points() -> Vec<(String, u64)> {
    let passes = AIMS.with_borrow_mut(|aims| aims.passes.take()).into_iter().flatten();
    passes
        .filter(|(_, passes)| *passes <= RARE_PASSES_MAX)
        .map(|(point, passes)| (point.to_owned(), passes))
        .collect()
}

/// The plan again for each rare point that its run has passed, in a random order, with a fault or a long pause there.
pub(crate) fn repeats(plan: Plan, mut rare: Vec<(String, u64)>) -> impl Iterator<Item = Plan> {
    rare.sort_by_cached_key(|(point, _)| Random::new(plan.seed, point).bits());
    rare.into_iter().map(move |(point, passes)| {
        let (mut random, mut plan) = (Random::new(plan.seed, &point).fork("blow"), plan.clone());
        let blows = [&Blow::some(&mut random)[..], &[Blow::Freeze]].concat();
        let fault = Fault::AimedAt { point, nth: random.below(passes), blow: random.pick(&blows) };
        plan.faults
            .insert(0, PlannedFault { at_ms: 0, lasts_ms: random.pick(&[30, 300, 1_500, 3_000]), fault });
        plan
    })
}

pub(crate) fn disarm() {
    AIMS.with_borrow_mut(|aims| aims.aims.clear());
}

/// Within the process that has reached the point. It runs on only to the end of this poll.
pub(crate) fn on_point(sentence: &'static str) {
    AIMS.with_borrow_mut(|Aims { aims, reflexes, hits, passes }| {
        let Some(passes) = passes.as_mut().filter(|_| current_host_name().starts_with('n')) else { return };
        let passes = *passes.entry(sentence).and_modify(|passes| *passes += 1).or_insert(1);
        let is_aimed = |aim: &&mut Aim| {
            aim.struck.len() < STRIKES_MAX
                && !aim.struck.contains(sentence)
                && match &aim.target {
                    Target::Some(salt) => Random::new(*salt, sentence).one_in(POINTS_ONE_IN),
                    Target::One(point, nth) => point == sentence && passes > *nth,
                }
        };
        let Some(aim) = aims.iter_mut().find(is_aimed) else { return };
        let Some(reflex) = reflexes.iter().find(|reflex| *reflex.node == *current_host_name()) else {
            return;
        };
        // A second countdown would bring the power back.
        if reflex.disk.power_failed() {
            return;
        }
        aim.struck.insert(sentence);
        match aim.blow {
            Blow::PowerLoss(changes @ 1..) => reflex.disk.power_off_in(changes),
            Blow::DiskError(fault) => reflex.disk.set_fault(fault, Some(Strike::nth(0, FileKind::Any))),
            _ => reflex.freeze(),
        }
        reflex.wake_the_run();
        hits.push((reflex.node.clone(), sentence, aim.blow, aim.lasts));
    });
}

/// The steps that follow from the hits since the last call. `now` is by the plan's clock.
pub(crate) fn follow_up(world: &World, now: Duration) -> Vec<(Duration, Step)> {
    let mut steps = Vec::new();
    for (node, sentence, blow, lasts) in AIMS.with_borrow_mut(|aims| std::mem::take(&mut aims.hits)) {
        crate::fired::fire("aimed", 1);
        world.note(&format!("{blow:?} strikes {node} where {sentence}"));
        let (at, fault) = match blow {
            Blow::Kill => (now, Fault::Kill { node }),
            Blow::Freeze => (now, Fault::Freeze { node }),
            Blow::PowerLoss(0) => (now, Fault::PowerLoss { node }),
            Blow::PowerLoss(_) => (now + lasts, Fault::PowerLoss { node }),
            Blow::CutFromPeers => {
                steps.push((now, Step::Thaw("aimed", node.clone())));
                (now, Fault::CutFromPeers { node })
            }
            Blow::DiskError(fault) => {
                steps.extend(
                    [Step::MendDisk(node.clone(), fault), Step::Restart(node.clone())]
                        .map(|step| (now + lasts, step)),
                );
                (now + 3 * lasts, Fault::PowerLoss { node })
            }
        };
        steps.extend(fault.steps(at, lasts, &world.nodes(), &world.clients()));
    }
    steps
}
