//! URLs and headers.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| node_frontend::http::fuzz::request(input));
