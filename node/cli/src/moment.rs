//! Times that are typed relative to now.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub(super) use node_objects::moment::{parse_age, parse_duration, parse_time};

/// A duration, or the time at which it ends.
pub(super) fn parse_lifetime(text: &str) -> Result<Duration, String> {
    if !text.contains(['-', ':']) {
        return parse_duration(text);
    }
    let left = parse_time(text)?.duration_since(SystemTime::now()).map_err(|_| "that time has passed")?;
    Ok(Duration::from_secs(left.as_secs() + 1))
}

/// The same, as the Unix milliseconds of that end.
pub(super) fn parse_end(text: &str) -> Result<u64, String> {
    let left = if text.contains(['-', ':']) { parse_lifetime(text)? } else { parse_age(text)? };
    Ok(unix_ms(parse_time(text).ok().or(SystemTime::now().checked_add(left)).ok_or("that is too far ahead")?))
}

/// A time, or how long ago it was.
pub(super) fn parse_past(text: &str) -> Result<SystemTime, String> {
    if text.contains(['-', ':']) {
        return parse_time(text);
    }
    let ago = parse_age(text.trim().trim_end_matches("ago"))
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
