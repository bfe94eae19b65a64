//! Keeps gRPC requests within 1 MiB, the default body limit of nginx.
//!
//! A chunk has 1 MiB by itself, so its request is slightly larger. The client moves the excess from the start of the
//! body into a header, as base64, and the node puts it back.

/// The header's name.
pub const HEADER: &str = "x-holdfast-body-prefix";
/// The largest request body that clients send.
pub const REQUEST_BYTES_MAX: usize = 1 << 20;
/// The longest prefix: more than a put's fields at their limits, and as base64 within nginx's 8 KiB for a header line.
pub const PREFIX_BYTES_MAX: usize = 6000;
