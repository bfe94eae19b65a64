//! The one rule for content types that nobody gave.

use std::path::Path;

/// The type that a file name or key suggests. Text is taken for UTF-8: without a charset browsers assume a legacy one.
pub fn guess(name: impl AsRef<Path>) -> Option<String> {
    let essence = mime_guess::from_path(name).first_raw()?;
    Some(if essence.starts_with("text/") { format!("{essence}; charset=utf-8") } else { essence.to_owned() })
}
