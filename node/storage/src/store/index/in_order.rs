//! Writes rows to one of redb's tables in the order of their keys.
//!
//! Inserted one by one, many new keys between two old ones leave each page half empty: it is split in the middle, and the
//! rest goes on in the upper half. Names with a date in them come like that, and a folder that is uploaded. Through a
//! cursor they fill their pages.

use std::ops::Bound;

use holdfast_core::limit::Limit;
use redb::{ReadableTable as _, Table};

/// So many keys with no stored one between them go through a cursor. For fewer, opening one costs more than it saves.
const RUN_MIN: Limit = Limit::new("rows of a run", 16, 2);

/// What a key is to have.
pub(in crate::store) struct Row<'a, T> {
    pub(in crate::store) key: &'a [u8],
    /// Empty: nothing.
    pub(in crate::store) value: &'a [u8],
    /// The caller's own.
    pub(in crate::store) of: T,
}

/// The keys of `rows` ascend. `on_old` is told of each that had a value, with that value.
pub(in crate::store) fn write_in_order<T>(
    table: &mut Table<'_, &'static [u8], &'static [u8]>,
    mut rows: &mut [Row<'_, T>],
    mut on_old: impl FnMut(&mut T, &[u8]),
) -> Result<(), redb::Error> {
    while let Some(first) = rows.first().map(|row| row.key) {
        let is_run = match rows.get(RUN_MIN.get() - 1) {
            Some(last) => table.range(first..=last.key)?.next().transpose()?.is_none(),
            None => false,
        };
        let mut written = rows.len().min(RUN_MIN.get());
        if is_run {
            let mut gap = table.upper_bound_mut(Bound::Included(first))?;
            let next = gap.peek_next()?.map(|(key, _)| key.value().to_vec());
            written =
                written.max(rows.partition_point(|row| next.as_deref().is_none_or(|next| row.key < next)));
            for row in rows[..written].iter().filter(|row| !row.value.is_empty()) {
                gap.insert_before(row.key, row.value)?;
            }
            gap.close()?;
        } else {
            for Row { key, value, of } in &mut rows[..written] {
                let old = if value.is_empty() { table.remove(*key)? } else { table.insert(*key, *value)? };
                if let Some(old) = old {
                    on_old(of, old.value());
                }
            }
        }
        rows = &mut rows[written..];
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use redb::backends::InMemoryBackend;
    use redb::{Database, ReadableTableMetadata as _, TableDefinition};

    use super::*;

    const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("table");

    type Model = BTreeMap<[u8; 2], Vec<u8>>;

    /// Writes each batch in a transaction of its own, as a map would take it. The leaves in the end.
    fn write_all(batches: impl IntoIterator<Item = Model>) -> u64 {
        let database = Database::builder().create_with_backend(InMemoryBackend::new()).unwrap();
        let (mut model, mut leaves) = (Model::new(), 0);
        for batch in batches {
            let transaction = database.begin_write().unwrap();
            let mut table = transaction.open_table(TABLE).unwrap();
            let mut rows: Vec<_> = batch.iter().map(|(key, value)| Row { key, value, of: None }).collect();
            write_in_order(&mut table, &mut rows, |of, old| *of = Some(old.to_vec())).unwrap();
            for ((key, value), row) in batch.iter().zip(rows) {
                let old =
                    if value.is_empty() { model.remove(key) } else { model.insert(*key, value.clone()) };
                assert_eq!(row.of, old);
            }
            let stored = table.iter().unwrap().map(Result::unwrap);
            let stored = stored.map(|(key, value)| (key.value().try_into().unwrap(), value.value().to_vec()));
            assert!(stored.collect::<Model>() == model);
            leaves = table.stats().unwrap().leaf_pages();
            drop(table);
            transaction.commit().unwrap();
        }
        leaves
    }

    fn batch(keys: impl IntoIterator<Item = u16>, bytes: usize) -> Model {
        keys.into_iter().map(|key| (key.to_be_bytes(), vec![key as u8; bytes])).collect()
    }

    #[test]
    fn new_keys_before_an_old_one_fill_their_pages() {
        // Three of them fit into one.
        assert!(write_all([batch([u16::MAX], 1024), batch(0..900, 1024)]) <= 310);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn a_table_takes_runs_and_single_keys_as_a_map_does(
            batches in vec(vec((0_u16..600, 1_u16..80, 1_usize..9, 0_usize..4), 1..6), 1..6),
        ) {
            let run = |(first, count, step, size): (u16, u16, usize, usize)| {
                batch((first..first + count).step_by(step.saturating_sub(4).max(1)), [0, 200, 1024, 9_000][size])
            };
            write_all(batches.into_iter().map(|runs| runs.into_iter().flat_map(run).collect()));
        }
    }
}
