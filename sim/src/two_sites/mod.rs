//! Generated histories over two clusters and a backup: writes, edits of the settings, passes that are cut anywhere, drills,
//! failovers, failbacks, rollbacks and restores. The real mirror and restore run, against a record of what users have done.
//!
//! The oracles, after each command:
//!
//! * `withdrawn`: withdrawn access is refused wherever the withdrawal is known, unless it was listed and a flag accepted it.
//! * `lost`: a write that nobody replaced or deleted is still on one side, unless it was listed likewise.
//! * `equal`: "equal" implies equal objects and locks, and after a promotion equal answers to access checks.
//! * `preview`: a command does what its preview has shown, and a refused one changes nothing.
//! * `published`: a promotion publishes no file that was only ever private.
//! * `stuck`: a mirror stops only with cause, and the flags that it names let it finish.

mod backups;
mod commands;
mod edits;
mod follower;
mod operator;
mod record;
mod site;

use send_wrapper::SendWrapper;

use self::backups::Backups;
use self::follower::{Follower, IDLE_AFTER};
use self::record::Record;
use self::site::Site;
use crate::plan::Plan;
use crate::random::Random;
use crate::run::Failure;
use crate::workload::{PlannedOp, Verb};
use crate::world::{Mode, World, WorldOptions};

/// The names of its calls in plans, with their weights.
pub(crate) const CALLS: [(&str, usize); 27] = [
    ("put", 6),
    ("pass", 6),
    ("bad_snapshot", 2),
    ("followed_snapshot", 2),
    ("sudden_loss", 2),
    ("change_of_mind", 4),
    ("delete", 5),
    ("purge", 2),
    ("undelete", 1),
    ("hold", 2),
    ("bucket", 4),
    ("delete_bucket", 1),
    ("key", 2),
    ("user", 6),
    ("issuer", 2),
    ("hook", 1),
    ("share", 5),
    ("cut_pass", 3),
    ("follow", 2),
    ("drill", 1),
    ("fail_over", 3),
    ("snapshot", 1),
    ("roll_back", 2),
    ("back_up", 1),
    ("old_backup", 1),
    ("reverted_backup", 1),
    ("restore", 2),
];
/// A plain bucket, and one with versions and locks.
const BUCKETS: [&str; 2] = ["plain", "kept"];

type Checked<T = ()> = Result<T, Failure>;

/// Everything that outlasts a step.
struct History {
    /// The primary comes first.
    sites: [Site; 2],
    record: Record,
    backups: Backups,
    follower: Option<Follower>,
    keys: usize,
    /// The tombstones outlast the history, so every delete has its evidence.
    keeps_tombstones: bool,
    /// A site went back in time or a takeover was interrupted, so the mirror has cause to stop.
    may_diverge: bool,
}

pub(crate) fn suits(plan: &Plan) -> bool {
    let is_alone = plan.faults.is_empty() && plan.ops.iter().all(|op| op.verb == Verb::TwoSites);
    is_alone && plan.enforced && plan.mode == Mode::Direct && plan.released.is_none()
}

pub(crate) fn play(world: &mut World, plan: &Plan) -> Checked {
    let mut options = WorldOptions { nodes: plan.nodes, ..plan.world_options() };
    options.security.hook_hosts = crate::receiver::hosts();
    let history = History {
        sites: [Site::start(world, &options), Site::start(world, &options)],
        record: Record::default(),
        backups: Backups::default(),
        follower: None,
        keys: plan.keys,
        keeps_tombstones: plan.upload_expiry_ms >= 86_400_000,
        may_diverge: false,
    };
    let mut history = step(world, history, async |history| history.prepare().await)?;
    let mut snapshots = history.sites.each_ref().map(|site| site.snapshot(world));
    for (call, mut random) in plan.ops.iter().flat_map(steps_of) {
        let site = &mut history.sites[usize::from(random.one_in(5))];
        let snapshot = snapshots.iter_mut().find(|it| it.is_of(site)).expect("each site has one");
        world.note(&format!("{call} (the drawn site is {site})"));
        match &*call {
            "snapshot" => *snapshot = site.snapshot(world),
            "roll_back" => {
                site.roll_back(world, snapshot);
                history.may_diverge = true;
            }
            "restore" if random.one_in(2) => {
                let new = Site::start(world, &WorldOptions { nodes: 1, ..options.clone() });
                let node = new.to_string();
                history =
                    step(world, history, async move |history| history.restore(Some(new), &mut random).await)?;
                world.kill(&node);
            }
            _ => history = step(world, history, async move |history| history.call(&call, &mut random).await)?,
        }
    }
    world.note("the last pass and failover");
    let mut random = Random::new(plan.seed, "two sites");
    step(world, history, async move |history| history.finish(&mut random).await).map(drop)
}

/// Faults of a second site need several steps in a row, so some calls stand for such sequences.
fn steps_of(op: &PlannedOp) -> Vec<(String, Random)> {
    let mut random = Random::new(op.seed.unwrap_or(op.at_ms), "two sites");
    let [first, second] =
        [(); 2].map(|()| random.pick(&["delete", "bucket", "user", "issuer", "key", "delete_bucket"]));
    let choice = random.pick(&["pass", "fail_over"]);
    let calls = match op.call.as_deref().unwrap_or_default() {
        "change_of_mind" => return change_of_mind(random),
        "bad_snapshot" => vec!["snapshot", "put", first, second, "pass", "roll_back", "put", choice, "pass"],
        "followed_snapshot" => {
            vec!["start_follower", "idle", "snapshot", "idle", "end_follower", "roll_back", "put", "pass"]
        }
        "reverted_backup" => vec![
            "snapshot",
            first,
            second,
            "back_up",
            "roll_back",
            "back_up",
            "restore",
            first,
            "back_up",
            "restore",
        ],
        "old_backup" => vec!["back_up", first, second, "back_up", "restore"],
        "sudden_loss" => vec!["put", "share", first, "fail_over", second, "pass", "fail_over"],
        call => vec![call],
    };
    calls.into_iter().map(|call| (call.to_owned(), Random::new(random.bits(), call))).collect()
}

/// An edit crosses, and is then taken back. The edits share their random choices, and so their site and key.
fn change_of_mind(mut random: Random) -> Vec<(String, Random)> {
    let (edit, undo) = random.pick(&[
        ("put", "purge"),
        ("delete", "undelete"),
        ("hold", "hold"),
        ("share", "share"),
        ("key", "key"),
    ]);
    let shared = random.fork("edits");
    let step = |call: &str| {
        let own = if call == "pass" { Random::new(random.bits(), call) } else { shared };
        (call.to_owned(), own)
    };
    ["put", edit, "pass", undo, "pass"].map(step).into()
}

/// Runs one step as a job of the client. All hosts share one thread, so it need not be `Send`, which a restore is not.
fn step(
    world: &mut World,
    mut history: History,
    work: impl AsyncFnOnce(&mut History) -> Checked + 'static,
) -> Checked<History> {
    let job = SendWrapper::new(async move {
        let done = Box::pin(work(&mut history)).await;
        SendWrapper::new(done.map(|()| history))
    });
    world.call("c0", |_| job).take()
}

impl History {
    async fn call(&mut self, call: &str, random: &mut Random) -> Checked {
        match call {
            "pass" => self.mirror(random, None).await.map(drop),
            "cut_pass" => {
                let cut = random.log_ms(10, 1500);
                self.mirror(random, Some(cut)).await.map(drop)
            }
            "follow" => {
                self.start_follower(random).await?;
                self.end_follower(15_000, random).await
            }
            "start_follower" => self.start_follower(random).await,
            "end_follower" => self.end_follower(500, random).await,
            "idle" => {
                tokio::time::sleep(IDLE_AFTER).await;
                Ok(())
            }
            "drill" => self.promote(vec![random.pick(&BUCKETS).to_owned()], random).await.map(drop),
            "fail_over" => self.fail_over(random).await,
            "back_up" => self.backups.add(&self.sites[0]).await,
            "restore" => self.restore(None, random).await,
            _ => self.edit(usize::from(random.one_in(5)), call, random).await,
        }
    }
}

fn ensure(holds: bool, oracle: &str, sentence: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(Failure::of_oracle(oracle, sentence())) }
}

/// No fault runs, so a call has no reason to fail.
fn unexpected(error: impl std::fmt::Display) -> Failure {
    Failure::of_oracle("stuck", format!("a call fails: {error}"))
}
