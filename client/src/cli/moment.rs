//! Parses a point in time, the same for every command: RFC 3339 in any zone, local time, a Unix
//! time, a duration ago.

use std::str::FromStr;
use std::time::Duration;

use chrono::{DateTime, Local, LocalResult, NaiveDate, NaiveDateTime, NaiveTime, TimeZone};

/// The help text for a time argument.
pub(super) const MOMENTS: &str =
    "RFC 3339, local time without a zone, Unix seconds or ms, or a duration ago such as 90m";

/// Times without a zone, as `date`, spreadsheets and SQL write them.
const LOCAL_TIMES: [&str; 4] =
    ["%Y-%m-%dT%H:%M:%S%.f", "%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%dT%H:%M", "%Y-%m-%d %H:%M"];

/// A point in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Moment {
    /// Unix ms.
    At(i64),
    /// Unix ms of a time that was given without a zone.
    Local(i64),
    Ago(Duration),
}

impl Moment {
    /// Resolves the time to Unix ms, relative to `now_ms`. Prints on standard error how a time
    /// without a zone was interpreted, since a user who meant another zone would not notice
    /// otherwise.
    pub(super) fn unix_ms(self, now_ms: i64) -> i64 {
        match self {
            Self::At(ms) => ms,
            Self::Local(ms) => {
                if let LocalResult::Single(at) = Local.timestamp_millis_opt(ms) {
                    print_note!("a time without a zone is local time: {}", at.to_rfc3339());
                }
                ms
            }
            Self::Ago(ago) => {
                now_ms.saturating_sub(i64::try_from(ago.as_millis()).unwrap_or(i64::MAX))
            }
        }
    }
}

/// Converts a Unix time to ms, inferring the unit (s, ms, µs or ns) from its magnitude. The first
/// three overlap only in years before 1974 and after 5138.
pub(super) fn unix_time(number: i64) -> i64 {
    const SECONDS: i64 = 100_000_000_000;
    match number {
        ..SECONDS => number * 1000,
        SECONDS..100_000_000_000_000 => number,
        100_000_000_000_000..100_000_000_000_000_000 => number / 1000,
        _ => number / 1_000_000,
    }
}

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let since_1970 = |ms: i64| {
            if ms < 0 { Err(format!("{text} is before 1970")) } else { Ok(ms) }
        };
        if let Ok(number) = text.parse::<i64>() {
            return since_1970(number).map(unix_time).map(Self::At);
        }
        if let Some(at) = with_zone(text) {
            return since_1970(at).map(Self::At);
        }
        if let Some(naive) = without_zone(text) {
            return since_1970(local(text, naive)?).map(Self::Local);
        }
        humantime::parse_duration(text).map(Self::Ago).map_err(|_| {
            format!("{text:?} is not a valid time: write 2026-01-31T12:00:00Z, 2026-01-31 12:00 for local time, Unix seconds or ms, or 90m for 90 minutes ago")
        })
    }
}

/// Parses RFC 3339, and also `+0100` without a colon, as `date +%z` prints it.
fn with_zone(text: &str) -> Option<i64> {
    let formats = ["%Y-%m-%dT%H:%M:%S%.f%z", "%Y-%m-%d %H:%M:%S%.f%z", "%Y-%m-%d %H:%M:%S%.f %z"];
    let loose = || formats.iter().find_map(|format| DateTime::parse_from_str(text, format).ok());
    let at = DateTime::parse_from_rfc3339(text).ok().or_else(loose)?;
    Some(at.timestamp_millis())
}

fn without_zone(text: &str) -> Option<NaiveDateTime> {
    let times = LOCAL_TIMES.iter();
    let day = || Some(text.parse::<NaiveDate>().ok()?.and_time(NaiveTime::MIN));
    times.copied().find_map(|format| NaiveDateTime::parse_from_str(text, format).ok()).or_else(day)
}

/// Resolves a local time. An ambiguous time takes the earlier instant, so that nothing is skipped.
fn local(text: &str, naive: NaiveDateTime) -> Result<i64, String> {
    let at = Local.from_local_datetime(&naive).earliest();
    at.map(|at| at.timestamp_millis()).ok_or_else(|| {
        format!("{text:?} does not exist in local time, because the clocks were put forward: write it with a zone, such as 2026-01-31T12:00:00Z")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Moment {
        text.parse().unwrap_or_else(|error| panic!("{error}"))
    }

    #[test]
    fn a_unix_time_is_in_the_unit_that_its_size_tells() {
        let expected = Moment::At(1_700_000_000_000);
        for text in ["1700000000", "1700000000000", "1700000000000000", "1700000000000000000"] {
            assert_eq!(at(text), expected, "{text}");
        }
        assert_eq!(at("0"), Moment::At(0));
    }

    #[test]
    fn a_time_with_a_zone_is_the_same_moment_in_every_zone() {
        let expected = Moment::At(1_767_268_800_000);
        for text in [
            "2026-01-01T12:00:00Z",
            "2026-01-01T13:00:00+01:00",
            "2026-01-01 13:00:00+0100",
            "2026-01-01 06:30:00.000 -0530",
        ] {
            assert_eq!(at(text), expected, "{text}");
        }
    }

    #[test]
    fn a_time_without_a_zone_is_local() {
        let noon = Local.with_ymd_and_hms(2026, 1, 1, 12, 0, 0).unwrap().timestamp_millis();
        for text in
            ["2026-01-01T12:00:00", "2026-01-01 12:00:00", "2026-01-01 12:00", "2026-01-01T12:00"]
        {
            assert_eq!(at(text), Moment::Local(noon), "{text}");
        }
        assert_eq!(at("2026-01-01"), Moment::Local(noon - 12 * 3_600_000));
    }

    #[test]
    fn what_is_no_time_is_refused_with_what_is() {
        for text in ["never", "", "2026-13-01", "12:00", "-5", "1969-12-31T00:00:00Z"] {
            let error = text.parse::<Moment>().unwrap_err();
            assert!(error.contains("write") || error.contains("before 1970"), "{text}: {error}");
        }
    }

    #[test]
    fn a_duration_counts_back_from_now_and_stops_at_the_least_number() {
        assert_eq!(Moment::Ago(Duration::from_millis(5)).unix_ms(100), 95);
        assert_eq!(Moment::Ago(Duration::MAX).unix_ms(i64::MIN), i64::MIN);
    }
}
