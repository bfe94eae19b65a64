//! The entry of the fuzz target `request`.

/// See [`node_http::fuzz::request`].
pub fn request(input: &[u8]) {
    node_http::fuzz::request(input, |headers, name| drop(super::write::check(headers, name)));
}
