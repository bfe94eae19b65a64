//! Pictures of every format. A decoder's panic counts as a finding here, although a node survives it.
#![no_main]

use holdfast_core::image::ImageOptions;
use node_images::Job;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    // Only jobs that claim to be small run, so a timeout or a large allocation shows a wrong estimate.
    if let Ok(job) = Job::plan(input, ImageOptions::default().width(16))
        && job.pixels() <= 1 << 18
        && job.memory_bytes() <= 32 << 20
    {
        drop(job.run(input));
    }
});
