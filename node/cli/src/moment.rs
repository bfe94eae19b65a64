//! Times and durations as they are typed.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

const DURATION_MAX: Duration = Duration::from_secs(100 * 31_557_600);

/// `30d`, or `1h 30min`.
pub(super) fn parse_duration(text: &str) -> Result<Duration, String> {
    // `6m` may be meant as months.
    if text.split(|letter: char| !letter.is_alphabetic()).any(|unit| unit == "m") {
        return Err("`m` is ambiguous: write min or months".to_owned());
    }
    let duration = humantime::parse_duration(text).ok().filter(|duration| *duration <= DURATION_MAX);
    duration.ok_or_else(|| "expected a duration of at most 100y, such as 90min or 30d".to_owned())
}

/// RFC 3339, perhaps without seconds, or a date in UTC. A time of day without a zone is refused: it could be local or UTC.
pub(super) fn parse_time(text: &str) -> Result<SystemTime, String> {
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

/// A time, or how long ago it was.
pub(super) fn parse_past(text: &str) -> Result<SystemTime, String> {
    if text.contains(['-', ':']) {
        return parse_time(text);
    }
    let ago = parse_duration(text.trim().trim_end_matches("ago"))
        .map_err(|cause| format!("{cause}; or a time such as 2030-01-31T12:00Z"))?;
    Ok(SystemTime::now().checked_sub(ago).unwrap_or(UNIX_EPOCH))
}

pub(super) fn unix_ms(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_needs_its_zone() {
        let noon = ["2030-01-31T12:00Z", "2030-01-31 13:30:00 +0130", "2030-01-31T07:00:00.000-05:00"];
        assert_eq!(noon.map(|text| parse_time(text).map(unix_ms)), [const { Ok(1_896_091_200_000) }; 3]);
        assert_eq!(parse_time("2030-01-31").map(unix_ms), Ok(1_896_048_000_000));
        for bad in ["2030-01-31T12:00:00", "2030-02-30", "", "-", "é-é:é", "9999999y", "6m"] {
            assert!(parse_past(bad).is_err(), "{bad}");
        }
        assert!(parse_past("2h ago").unwrap().elapsed().unwrap() >= Duration::from_secs(7200));
    }
}
