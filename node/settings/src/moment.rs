//! Times and durations as people type them, in flags and in settings.

use std::time::{Duration, SystemTime};

const AGE_MAX: Duration = Duration::from_secs(100 * 31_557_600);

/// `30d`, `1mo` or `1h 30min`. `m` is minutes and `M` months.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let spelled = words(text).map(|word| match word.to_lowercase() {
        lower if word == "M" || lower == "mo" => "months".to_owned(),
        lower => lower,
    });
    humantime::parse_duration(spelled.collect::<String>().trim())
        .map_err(|_| "expected a duration such as 90min or 30d".to_owned())
}

/// The same where data is deleted by it. `6m` may be meant as months, and is refused.
pub fn parse_age(text: &str) -> Result<Duration, String> {
    if has_unit(text, "m") {
        return Err("`m` is ambiguous: write min or months".to_owned());
    }
    let age = parse_duration(text).ok().filter(|age| *age <= AGE_MAX);
    age.ok_or_else(|| "expected a duration of at most 100y, such as 90min or 30d".to_owned())
}

/// RFC 3339, perhaps without seconds, or a date in UTC. A time of day without a zone is refused: it could be local or UTC.
pub fn parse_time(text: &str) -> Result<SystemTime, String> {
    let text = text
        .to_ascii_uppercase()
        .replace("UTC", "Z")
        .replace("GMT", "Z")
        .replace("Z+", "+")
        .replace("Z-", "-");
    let parse = || {
        let Some((date, rest)) = text.trim().split_once(['T', ' ']) else {
            return humantime::parse_rfc3339(&format!("{}T00:00:00Z", text.trim())).ok();
        };
        let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-'])?);
        let seconds = if clock.matches(':').count() == 1 { ":00" } else { "" };
        let time = humantime::parse_rfc3339(&format!("{date}T{}{seconds}Z", clock.trim())).ok()?;
        let digits = if zone == "Z" { "0000".to_owned() } else { zone[1..].replace(':', "") };
        let offset = digits.parse::<u64>().ok().filter(|_| digits.len() == 4)?;
        let shift = Duration::from_secs(offset / 100 * 3600 + offset % 100 * 60);
        if zone.starts_with('+') { time.checked_sub(shift) } else { time.checked_add(shift) }
    };
    parse().ok_or_else(|| {
        "expected a date in UTC or a time with its zone, such as 2030-01-31, 2030-01-31T12:00Z or 2030-01-31T13:00:00+01:00".to_owned()
    })
}

pub(crate) fn has_unit(text: &str, unit: &str) -> bool {
    words(text).any(|word| word == unit)
}

/// The runs of ASCII letters, and what is between them.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.as_bytes()
        .chunk_by(|one, next| one.is_ascii_alphabetic() == next.is_ascii_alphabetic())
        .flat_map(str::from_utf8)
}
