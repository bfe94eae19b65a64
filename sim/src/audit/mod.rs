//! One caller draws calls from the whole of `ObjectApi`, and each answer must equal that of an exact model.
//!
//! The calls go straight to a node's API, one after the other, so nothing is concurrent and nothing needs an excuse. A call whose
//! outcome is unknown is retried under its op id. The model shares no decision with the product. Its time is whole hours, by which
//! all clocks jump together, and every age ends in the middle of one.
//!
//! A new verb needs a function that draws its inputs and changes the model, and a row in [`CALLS`].

/// Makes a call on a node, with a clone of each listed variable for each attempt.
macro_rules! ask {
    ($turn:ident, $kind:ident, [$($used:ident),*], |$session:ident| $call:expr) => {
        $turn.ask($crate::audit::turn::Kind::$kind, &|$session| {
            $(let $used = Clone::clone(&$used);)*
            Box::pin(async move { $call })
        })
        .await
    };
}

mod admin;
mod appends;
mod callers;
mod commands;
mod delegations;
mod folders;
mod grants;
mod links;
mod listings;
mod model;
mod reads;
mod refusals;
mod rights;
mod sessions;
mod settings;
mod stack;
mod staff;
#[cfg(test)]
mod tests;
mod turn;
mod uploads;
mod versions;
mod watches;
mod writes;

use futures_util::future::BoxFuture;

pub use self::callers::{Caller, pairs};
use self::model::Model;
use self::turn::Turn;
use self::watches::Watch;
use crate::cluster_node::Door;
use crate::plan::Plan;
use crate::random::Random;
use crate::workload::{PlannedOp, Verb};

pub(crate) const BUCKETS: [&str; 2] = ["audit", "audit2"];
/// One user's name begins the other's, and one key another.
pub(crate) const KEYS: [&str; 6] = ["u/ann/a", "team/a", "u/ann/d/b", "u/anna/a", "team/a2", "team/d/c"];
const PREFIXES: [&str; 7] = ["", "", "u/", "u/ann", "u/ann/", "team/", "team/a"];

/// Errors with what differs from the model.
type Checked = Result<(), String>;
type Generator = for<'a, 'b> fn(&'a mut Turn<'b>) -> BoxFuture<'a, Checked>;

macro_rules! calls {
    ($($module:ident::$name:ident $weight:literal,)*) => {
        &[$((stringify!($name), $weight, |turn| Box::pin($module::$name(turn)))),*]
    };
}

/// Each generator with its name in plans, and its weight.
type Calls = &'static [(&'static str, usize, Generator)];

const CALLS: Calls = calls! {
    writes::put 16, writes::delete 8, writes::copy 3, writes::rename 3, writes::edit_head 3, writes::check_put 1, writes::outcome 1,
    uploads::put_large 1, uploads::multipart 2, appends::resumable 2,
    reads::get 6, reads::get_version 3, reads::usage 2,
    listings::list 3, listings::list_versions 3, listings::list_trash 2,
    versions::restore 3, versions::undelete 3, versions::purge_version 4, versions::purge 2, versions::edit_version 6, versions::rewind 2,
    links::sign 2, links::signer 1, links::share 2, links::list_shares 1, links::revoke_share 1, links::follow 6,
    watches::watch 2, sessions::session 3, listings::find 2, links::share_folder 1,
    grants::grant 5, grants::accept 2, grants::list_grants 2, grants::revoke_grant 1, grants::use_grant 10,
    grants::set_role 2, folders::delete_folder 2, folders::rename_folder 6,
    admin::configure 4, admin::revoke_key 1, admin::next_hour 2,
};

/// Operators' commands and rare refusals. Plans go through them in turn, with each kind of caller.
const RARE_CALLS: Calls = calls! {
    commands::create_key 0, commands::remove_key 0, commands::replace_issuer 0, commands::create_bucket 0, commands::delete_bucket 0,
    commands::manage_hook 0, commands::abort_upload 0, commands::back_up 0, commands::operate 0, commands::monitor 0, commands::explain 0,
    sessions::assume 0, refusals::provoke 0, staff::staff_role 0,
};

/// The names of all calls, with their weights.
pub(crate) fn calls() -> impl Iterator<Item = (&'static str, usize)> {
    CALLS.iter().chain(RARE_CALLS).map(|(name, weight, _)| (*name, *weight))
}

/// Whether the model knows the operation's answer only if no attempt fails.
pub(crate) fn needs_calm(op: &PlannedOp) -> bool {
    op.caller.is_some()
        || op.verb == Verb::Api && RARE_CALLS.iter().any(|(name, ..)| op.call.as_deref() == Some(name))
}

/// The caller of one run.
pub(crate) struct Audit {
    model: Model,
    doors: Vec<Door>,
    watches: Vec<Watch>,
    /// The plan only delays. Otherwise nothing is drawn that cannot be retried safely, nor quotas and ages, which are exact only
    /// with all replicas in reach.
    is_calm: bool,
    /// The plan may have shortened the hourly sweep of grants and links, which reads their rows at any time.
    may_sweep: bool,
    keys: usize,
    random: Random,
}

impl Audit {
    pub(crate) fn new(plan: &Plan, doors: Vec<Door>) -> Self {
        let is_calm = plan.faults.iter().all(|planned| planned.fault.only_delays());
        let (keys, random) = (plan.keys.min(KEYS.len()), Random::new(plan.seed, "audit"));
        Self {
            model: Model::default(),
            doors,
            watches: Vec::new(),
            is_calm,
            may_sweep: plan.limits != 0,
            keys,
            random,
        }
    }

    /// Before the first fault.
    pub(crate) async fn prepare(&mut self) -> Checked {
        let random = self.random;
        admin::prepare(&mut Turn::new(self, 0, random)).await
    }

    /// One call, and a look at all that it has changed. Answers its key and what it was.
    pub(crate) async fn step(&mut self, op: &PlannedOp, random: Random) -> (String, String, Checked) {
        let (name, _, generator) = CALLS
            .iter()
            .chain(RARE_CALLS)
            .find(|(name, ..)| op.call.as_deref() == Some(name))
            .expect("the plan was checked");
        let mut turn = Turn::new(self, op.key, random);
        turn.call = name;
        turn.choose_caller();
        let checked = async {
            match op.caller {
                Some(caller) => callers::call_as(&mut turn, caller, *generator).await?,
                None => generator(&mut turn).await?,
            }
            verify_touched(&mut turn).await?;
            if turn.random.one_in(3) { watches::converge(turn.audit).await } else { Ok(()) }
        };
        let checked = checked.await;
        let (key, told) = (turn.name.real().to_string(), turn.told.join("; "));
        let checked = checked.map_err(|why| format!("{name} {key}: {why}\nrequests: {told}"));
        (key, told, checked)
    }

    /// Of a healed cluster: every version with its bytes. It ends the watches.
    pub(crate) async fn finish(&mut self) -> Checked {
        watches::converge(self).await?;
        self.watches.clear();
        let (names, random) = (Vec::from_iter(self.model.stacks.keys().copied()), self.random.fork("finish"));
        let mut turn = Turn::new(self, 0, random);
        for name in names {
            reads::verify(&mut turn, name, true).await?;
        }
        Ok(())
    }
}

/// Compares each key that the turn may have changed so far, after its expiry.
async fn verify_touched(turn: &mut Turn<'_>) -> Checked {
    turn.who = rights::Who::ADMIN;
    admin::expire(turn).await?;
    for name in std::mem::take(&mut turn.audit.model.touched) {
        reads::verify(turn, name, false).await?;
    }
    Ok(())
}
