//! Cargo chooses features by the selected packages, so `cargo test -p X` would compile its dependencies again. This crate
//! turns on the features that would differ. It is only a dev-dependency, so none of them reaches a release or a user's build.
//!
//! A test in `xtask/src/build_graph.rs` names what is missing from its manifest.
