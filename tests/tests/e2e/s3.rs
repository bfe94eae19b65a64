//! Real S3 clients against three secured nodes. The scenarios are in `tests/s3`.

#[test]
fn s3_clients_work_and_bad_requests_are_refused() {
    crate::scene::script("tests/s3/run.mjs", "--binary");
}
