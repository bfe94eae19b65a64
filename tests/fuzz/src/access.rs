//! Rules, claims, key sets and tokens.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &str| node_objects::fuzz::access(input));
