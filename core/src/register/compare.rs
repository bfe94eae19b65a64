//! Which keys a replica lacks, by what others list of a range of keys.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::ids::NodeId;
use crate::register::quorum::Quorum;
use crate::term::Ballot;

/// A key (`bucket 0x00 key`) and the ballot that is accepted for it; `None`: what is stored there cannot be read.
pub type Listed = (Bytes, Option<Ballot>);

/// What a replica says of a range of keys.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Told {
    /// It holds what the asker does.
    Same,
    /// These keys, in order, up to and with the one named (`None`: to the end of the range).
    Holds(Vec<Listed>, Option<Bytes>),
}

/// A key of which the asker may lack the current record, or hold a half written one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lack {
    /// Which.
    pub key: Bytes,
    /// Who has the highest ballot, and that.
    pub highest: (NodeId, Ballot),
    /// Whether it is chosen. Else it is half written, or not to be judged by this.
    pub is_chosen: bool,
}

/// Compares what the replica `me` holds of one range (`own`, to its end) with what others `told` of it, each of the
/// keys that it was asked for. Answers up to which key that can be done now (`None`: to the end), and what may be
/// lacking there.
pub fn compare<'q>(
    me: NodeId,
    own: &[Listed],
    told: &[(NodeId, Told)],
    quorum: impl Fn(&[u8]) -> &'q Quorum,
) -> (Option<Bytes>, Vec<Lack>) {
    let reached = told.iter().filter_map(|(_, told)| match told {
        Told::Same => None,
        Told::Holds(_, reached) => reached.clone(),
    });
    let reached = reached.min();
    let mut by_key: BTreeMap<&Bytes, Vec<(NodeId, Option<Ballot>)>> = BTreeMap::new();
    for (key, ballot) in own {
        by_key.entry(key).or_default().push((me, *ballot));
    }
    for (node, told) in told {
        if let Told::Holds(entries, _) = told {
            entries.iter().for_each(|(key, ballot)| by_key.entry(key).or_default().push((*node, *ballot)));
        }
    }
    let within = by_key.into_iter().filter(|(key, _)| reached.as_ref().is_none_or(|reached| *key <= reached));
    let lacks = within.filter_map(|(key, holders)| {
        let own = holders.iter().find(|(node, _)| *node == me).map(|(_, ballot)| *ballot);
        let unreadable = holders.iter().any(|(_, ballot)| ballot.is_none());
        let (from, highest) = holders
            .iter()
            .filter_map(|(node, ballot)| Some((*node, (*ballot)?)))
            .max_by_key(|(_, ballot)| *ballot)?;
        // Who holds the same as the asker did not list it.
        let holds = |node: NodeId| {
            let listed = holders.iter().find(|(of, _)| *of == node).map(|(_, ballot)| *ballot);
            let same = told.iter().any(|(of, told)| *of == node && *told == Told::Same);
            if same { own.flatten() == Some(highest) } else { listed.flatten() == Some(highest) }
        };
        let is_chosen = !unreadable && quorum(key).is_chosen(highest, holds);
        // What only the asker holds may be half written: nobody else would miss it.
        let is_lacking = own.flatten() != Some(highest) || !is_chosen;
        is_lacking.then(|| Lack { key: key.clone(), highest: (from, highest), is_chosen })
    });
    let lacks = lacks.collect();
    (reached, lacks)
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::placement::PartitionLayout;
    use crate::term::{ConfigVersion, Term};

    const ME: NodeId = NodeId(9);

    fn ballot(config: u64, seq: u64) -> Option<Ballot> {
        Some(Ballot { term: Term { config: ConfigVersion(config), round: 1, node: NodeId(1) }, seq })
    }

    fn listed(entries: &[(&'static str, Option<Ballot>)]) -> Vec<Listed> {
        entries.iter().map(|(key, ballot)| (Bytes::from_static(key.as_bytes()), *ballot)).collect()
    }

    /// A partition that moves from 1, 2, 3 to 1, 2 and this node.
    fn judge(own: &[(&'static str, Option<Ballot>)], told: &[(u128, Told)]) -> (Option<Bytes>, Vec<Lack>) {
        let [one, two, three] = [1, 2, 3].map(NodeId);
        let place = PartitionLayout {
            config: ConfigVersion(2),
            coding: Default::default(),
            replicas: vec![one, two, three],
            next: Some(vec![one, two, ME]),
        };
        let told: Vec<_> = told.iter().map(|(node, told)| (NodeId(*node), told.clone())).collect();
        let quorum = Quorum::new(&place);
        compare(ME, &listed(own), &told, |_| &quorum)
    }

    #[test]
    fn what_a_majority_holds_is_lacking_and_chosen() {
        let all = [("a", ballot(1, 1)), ("b", ballot(1, 2))];
        let holds = || Told::Holds(listed(&all), None);
        let (reached, lacks) = judge(&all[..1], &[(1, holds()), (2, holds())]);
        let highest = (NodeId(2), ballot(1, 2).unwrap());
        let lack = Lack { key: Bytes::from_static(b"b"), highest, is_chosen: true };
        assert_eq!((reached, lacks), (None, vec![lack]));
        assert_eq!(judge(&all, &[(1, Told::Same), (2, holds())]), (None, vec![]));
    }

    #[test]
    fn what_may_be_half_written_is_left_to_the_leader() {
        let [newer, older] =
            [ballot(1, 2), ballot(1, 1)].map(|held| Told::Holds(listed(&[("a", held)]), None));
        let (_, lacks) = judge(&[], &[(1, newer), (2, older.clone())]);
        assert!(lacks.len() == 1 && !lacks[0].is_chosen);
        // Since the move began next replicas must have it, too.
        let since = Told::Holds(listed(&[("a", ballot(2, 1))]), None);
        let three = judge(&[], &[(2, since.clone()), (3, since.clone())]).1;
        assert!(three.len() == 1 && !three[0].is_chosen);
        assert!(judge(&[], &[(1, since.clone()), (2, since)]).1[0].is_chosen);
        let damaged = Told::Holds(listed(&[("a", None)]), None);
        assert!(!judge(&[("a", ballot(1, 1))], &[(1, damaged), (2, older)]).1[0].is_chosen);
    }

    #[test]
    fn what_nobody_else_holds_is_not_left_there() {
        let older = Told::Holds(listed(&[("a", ballot(1, 1))]), None);
        let (_, lacks) = judge(&[("a", ballot(1, 2))], &[(1, older.clone()), (2, older)]);
        assert_eq!((lacks[0].highest, lacks[0].is_chosen), ((ME, ballot(1, 2).unwrap()), false));
    }

    #[test]
    fn nothing_is_judged_beyond_what_all_have_told() {
        let some = Told::Holds(listed(&[("a", ballot(1, 1))]), Some(Bytes::from_static(b"a")));
        let all = Told::Holds(listed(&[("a", ballot(1, 1)), ("b", ballot(1, 1))]), None);
        let (reached, lacks) = judge(&[], &[(1, some), (2, all)]);
        assert_eq!((reached.as_deref(), lacks.len()), (Some(&b"a"[..]), 1));
    }
}
