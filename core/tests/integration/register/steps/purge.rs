//! What a leader says before tombstones go, and what it makes of keys that have none any more.

use super::*;

fn purge(round: u64) -> Purge {
    Purge { term: term(round, 0), forgotten: OpId(5) }
}

#[test]
fn keys_with_something_under_way_keep_their_tombstones() {
    let mut bench = Bench::leading();
    bench.begin(put(9, Only, Condition::Always));
    let at = ballot(1, 1, 1);
    let idle = ObjectName::new("b", "idle").expect("a name");
    let mut tombstones = vec![(bench.name.clone(), at), (idle.clone(), at)];
    assert!(bench.leader.purge(purge(2), &mut tombstones));
    assert_eq!(tombstones, [(idle, at)]);
}

#[test]
fn nothing_goes_in_another_term_or_while_the_partition_moves() {
    let mut bench = Bench::leading();
    assert!(!bench.leader.purge(purge(1), &mut Vec::new()));
    bench.leader.reconfigure(quorum(2, &[0, 1, 2], Some(&[0, 1])), &mut Vec::new());
    bench.leader.campaign(&mut Vec::new());
    let term = Term { config: ConfigVersion(2), round: 1, node: node(0) };
    bench.promised(0, term);
    bench.promised(1, term);
    assert_eq!(bench.leader.leading(), Some(term));
    assert!(!bench.leader.purge(Purge { term, forgotten: OpId(5) }, &mut Vec::new()));
}

#[test]
fn what_may_have_happened_before_a_tombstone_went_does_not_happen_again() {
    let mut bench = Bench::leading();
    assert!(bench.leader.purge(purge(2), &mut Vec::new()));
    bench.begin(put(5, Again, Condition::Always));
    bench.learned(0, 1, None);
    let forgotten = answer(1, Answer::Refused(Code::StaleOpId(OpId(5))));
    assert_eq!(bench.learned(1, 1, None), forgotten);

    let at = ballot(2, 0, 2);
    let history = History::from_parts([(OpId(6), OpEffect::Put(Version(at)))], OpId(5));
    let record = Arc::new(Record { history, ..(*written(6, at)).clone() });
    assert_eq!(bench.begin(put(6, Only, Condition::Always)), bench.accepts(&[0, 1, 2], 2, &record));
}
