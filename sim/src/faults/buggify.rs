//! Fails, delays or loses single calls within and between nodes: see [`node::env::buggify`].

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use node::env::buggify::Mishap;

use crate::fired::fire;
use crate::net::current_host_name;
use crate::random::Random;
use crate::troubles::Trouble;

/// A run disturbs one in so many kinds of calls.
const KINDS_ONE_IN: u64 = 4;
/// A leader does not repeat these on a living connection, so the replica has no vote on that key until it answers.
const STEPS: [&str; 2] = ["peer/Read", "peer/Accept"];
/// A peer's lost answer comes this late.
const LOST_FOR: Duration = Duration::from_secs(30);

struct Chooser {
    salt: u64,
    only_delays: bool,
    /// The stream of each chosen kind, and one in how many of its calls are hit.
    kinds: BTreeMap<&'static str, Option<(Random, u64)>>,
}

thread_local! {
    static CHOOSER: RefCell<Option<Chooser>> = const { RefCell::new(None) };
}

/// With a salt, and whether it only delays. `None` ends it.
pub(crate) fn set(setting: Option<(u64, bool)>) {
    node::env::buggify::install(|kind| CHOOSER.with_borrow_mut(|chooser| chooser.as_mut()?.choose(kind)));
    CHOOSER.set(setting.map(|(salt, only_delays)| Chooser { salt, only_delays, kinds: BTreeMap::new() }));
}

impl Chooser {
    fn choose(&mut self, kind: &'static str) -> Option<Mishap> {
        let draw = || {
            let mut random = Random::new(self.salt, kind);
            random.one_in(KINDS_ONE_IN).then(|| (random.fork("calls"), random.pick(&[2, 4, 16])))
        };
        let (random, one_in) = self.kinds.entry(kind).or_insert_with(draw).as_mut()?;
        if !random.one_in(*one_in) {
            return None;
        }
        fire("buggify", 1);
        let time = random.log_ms(1, if self.only_delays { 100 } else { 2000 });
        let mishaps = [Mishap::Delay(time), Mishap::DelayAnswer(time), Mishap::Fail, Mishap::LoseAnswer];
        let mishap = random.pick(&mishaps[..if self.only_delays { 2 } else { 4 }]);
        if !self.only_delays {
            let is_lost_step = mishap == Mishap::LoseAnswer && STEPS.contains(&kind);
            Trouble::Impaired(current_host_name()).note(if is_lost_step { LOST_FOR } else { time });
        }
        Some(mishap)
    }
}
