//! PEM files as editors on Windows save them.

use alloc::string::String;
use alloc::vec::Vec;

/// Parsers take a marked `BEGIN` line for a comment. A chain that was joined from several files has several marks.
pub fn without_byte_order_marks(pem: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(pem).replace('\u{feff}', "").into_bytes()
}
