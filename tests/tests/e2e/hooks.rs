//! Webhooks from real nodes, through crashes and receivers that misbehave. The scenarios are in `tests/hooks`.

#[test]
fn every_committed_write_reaches_its_receiver() {
    crate::scene::script("tests/hooks/run.mjs", "--binary");
}
