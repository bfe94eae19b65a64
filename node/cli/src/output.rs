//! What commands print, in one piece: nothing is printed before everything is known.

use std::io::{self, Write as _};
use std::time::{Duration, UNIX_EPOCH};

use holdfast::{Details, ObjectInfo};
use serde_json::{Value, json};

use super::failure::Failure;

/// Prints to standard output. Whoever reads may stop early (`| head`): that is no failure.
pub fn print(bytes: &[u8]) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    match out.write_all(bytes).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(Failure::file("write to", "standard output", &error))
        }
        _ => Ok(()),
    }
}

/// Prints what a mutation has done. That it cannot be printed does not undo it: a script that is told of a failure
/// would do it again.
pub fn report(text: &str) {
    if let Err(failure) = print(text.as_bytes()) {
        drop(writeln!(io::stderr(), "warning: the operation succeeded, but {failure}"));
    }
}

/// With control characters escaped, for text from another store.
pub fn printable(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { c.escape_default().to_string() } else { c.into() }).collect()
}

/// Prints a value on one line.
pub(super) fn print_json(value: &Value) -> Result<(), Failure> {
    print(format!("{value}\n").as_bytes())
}

/// What a put or a copy has written.
pub(super) fn written(info: &ObjectInfo, as_json: bool) -> String {
    if as_json {
        format!("{}\n", info_json(info))
    } else {
        format!("version  {}\nblake3   {}\n", info.version, info.hash_hex())
    }
}

/// An object's head for scripts.
pub(super) fn info_json(info: &ObjectInfo) -> Value {
    json!({
        "key": info.key,
        "version": info.version.to_text(),
        "size": info.size,
        "content_type": info.content_type,
        "metadata": info.metadata,
        "headers": info.headers,
        "blake3": info.hash_hex(),
        "modified_unix_ms": info.modified_unix_ms,
    })
}

/// The same with its attributes, such as `owner`.
pub(super) fn details_json(details: &Details) -> Value {
    let mut object = info_json(&details.info);
    details.attributes.iter().for_each(|(name, value)| object[name] = json!(value));
    object
}

/// `2026-11-22T15:20:26Z`.
pub fn time_text(unix_ms: u64) -> String {
    // The last second that it can write: the year 9999.
    let ms = unix_ms.min(253_402_300_799_000);
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(ms)).to_string()
}

/// In its two largest units, rounded up to a second: `3s`, `2m 5s`, `4days 1h`.
pub(super) fn duration_text(duration: Duration) -> String {
    let seconds = duration.as_secs().saturating_add((duration.subsec_nanos() > 0).into());
    let text = humantime::format_duration(Duration::from_secs(seconds)).to_string();
    text.split(' ').take(2).collect::<Vec<_>>().join(" ")
}

/// For a shell.
pub fn quoted(text: &str) -> String {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"-_./:,=@".contains(&b);
    if !text.is_empty() && text.bytes().all(plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Prints rows as a JSON array, or these columns of them as a table.
pub(super) fn print_rows(rows: Vec<Value>, columns: &[&str], as_json: bool) -> Result<(), Failure> {
    if as_json {
        return print_json(&rows.into());
    }
    let text = |value: &Value| match value {
        Value::String(text) => text.escape_debug().to_string().replace("\\'", "'").replace("\\\"", "\""),
        Value::Array(words) => words.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(","),
        Value::Null => "-".to_owned(),
        other => other.to_string(),
    };
    let mut table = comfy_table::Table::new();
    table
        .load_style(comfy_table::presets::NOTHING)
        .set_header(columns.iter().map(|name| name.to_uppercase()));
    table.add_rows(rows.iter().map(|row| columns.iter().map(|name| text(&row[name]))));
    print(format!("{}\n", table.trim_fmt()).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_to_run_can_be_pasted() {
        assert_eq!(quoted("b/k.txt"), "b/k.txt");
        assert_eq!(quoted("b/a b's"), r"'b/a b'\''s'");
        assert_eq!(quoted("b/文"), "'b/文'");
    }

    #[test]
    fn durations_are_short() {
        let texts = [0, 2_001, 125_000, 349_261_000].map(|ms| duration_text(Duration::from_millis(ms)));
        assert_eq!(texts, ["0s", "3s", "2m 5s", "4days 1h"]);
    }

    #[test]
    fn times_are_bounded() {
        assert_eq!(time_text(0), "1970-01-01T00:00:00Z");
        assert_eq!(time_text(u64::MAX), "9999-12-31T23:59:59Z");
    }
}
