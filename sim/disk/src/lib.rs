//! The simulated disk and its seeded randomness. A crate of its own, so that the storage tests use it without building
//! the simulator.

pub mod disk;
pub mod random;
