//! Times and durations as they are typed.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

const DURATION_MAX: Duration = Duration::from_secs(100 * 31_557_600);

/// `30d`, or `1h 30min`.
pub(super) fn parse_duration(text: &str) -> Result<Duration, String> {
    let duration = humantime::parse_duration(text).ok().filter(|duration| *duration <= DURATION_MAX);
    duration.ok_or_else(|| "expected a duration of at most 100y, such as 90min or 30d".to_owned())
}

/// RFC 3339, or a date. A time of day without a zone is refused: it could be local or UTC.
pub(super) fn parse_time(text: &str) -> Result<SystemTime, String> {
    let text = text.trim().replacen(' ', "T", 1);
    let with_offset = || {
        let (time, offset) = text.split_at(text.rfind(['+', '-'])?);
        let (hours, minutes) = offset[1..].split_once(':')?;
        let shift = Duration::from_secs(
            60 * (60 * u64::from(hours.parse::<u8>().ok()?) + u64::from(minutes.parse::<u8>().ok()?)),
        );
        let time = humantime::parse_rfc3339(&format!("{time}Z")).ok()?;
        if offset.starts_with('+') { time.checked_sub(shift) } else { time.checked_add(shift) }
    };
    let time =
        humantime::parse_rfc3339(&text).or_else(|_| humantime::parse_rfc3339(&format!("{text}T00:00:00Z")));
    time.ok().or_else(with_offset).ok_or_else(|| {
        "expected a date or a time with its zone, such as 2030-01-31, 2030-01-31T12:00:00Z or 2030-01-31T13:00:00+01:00".to_owned()
    })
}

/// A time, or how long ago it was.
pub(super) fn parse_past(text: &str) -> Result<SystemTime, String> {
    let ago = parse_duration(text.trim().trim_end_matches("ago"))
        .ok()
        .and_then(|ago| SystemTime::now().checked_sub(ago));
    ago.map_or_else(|| parse_time(text).map_err(|expected| format!("{expected}, or an age such as 2h")), Ok)
}

pub(super) fn unix_ms(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_needs_its_zone() {
        let noon = ["2030-01-31T12:00:00Z", "2030-01-31 13:30:00+01:30", "2030-01-31T07:00:00.000-05:00"];
        assert_eq!(noon.map(|text| parse_time(text).map(unix_ms)), [const { Ok(1_896_091_200_000) }; 3]);
        assert_eq!(parse_time("2030-01-31").map(unix_ms), Ok(1_896_048_000_000));
        for bad in ["2030-01-31T12:00:00", "2030-02-30", "", "-", "é-é:é", "9999999y"] {
            assert!(parse_past(bad).is_err(), "{bad}");
        }
        assert!(parse_past("2h ago").unwrap().elapsed().unwrap() >= Duration::from_secs(7200));
    }
}
