//! A model check of the rules in `holdfast_core::coding`: no majority ever loses a body that its newest records need.
//!
//! `searches` looks for a loss under the rules. `counterexamples` shows one for each mutant, and that the rules let work through.

mod counterexamples;
mod explore;
mod layouts;
mod model;
mod mutants;
mod searches;
mod state;
mod walker;
