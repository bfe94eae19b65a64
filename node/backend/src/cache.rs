//! Bounded caches that also work in the simulator.

use std::hash::Hash;

use quick_cache::Weighter;
use quick_cache::sync::Cache;

/// A cache of `capacity` entries.
pub fn new_cache<K: Eq + Hash, V: Clone>(capacity: usize) -> Cache<K, V> {
    weighed_cache(capacity, capacity, quick_cache::UnitWeighter)
}

/// With one shard: the default asks the operating system for its CPUs, which the simulator forbids.
pub fn weighed_cache<K: Eq + Hash, V: Clone, W: Weighter<K, V> + Clone>(
    entries: usize,
    weight_max: usize,
    weighter: W,
) -> Cache<K, V, W> {
    let options = quick_cache::OptionsBuilder::new()
        .shards(1)
        .estimated_items_capacity(entries)
        .weight_capacity(weight_max as u64)
        .build();
    Cache::with_options(
        options.expect("both capacities are set"),
        weighter,
        quick_cache::DefaultHashBuilder::default(),
        quick_cache::sync::DefaultLifecycle::default(),
    )
}
