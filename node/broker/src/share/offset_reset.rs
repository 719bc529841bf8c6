//! Reads the values of `share.auto.offset.reset`.

use std::time::Duration;

/// Where a share group starts in a partition without a start offset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ShareOffsetReset {
    /// At the end of the log.
    #[default]
    Latest,
    /// At the log start.
    Earliest,
    /// At the first record that is at most this old.
    ByDuration(Duration),
}

impl ShareOffsetReset {
    pub(super) fn parse(value: &str) -> Option<Self> {
        match value {
            "latest" => Some(Self::Latest),
            "earliest" => Some(Self::Earliest),
            _ => iso_duration(value.strip_prefix("by_duration:")?).map(Self::ByDuration),
        }
    }
}

/// Reads the durations of ISO 8601 that Java does: days, hours, minutes and seconds.
fn iso_duration(text: &str) -> Option<Duration> {
    let text = text.to_ascii_uppercase().replace(',', ".");
    let parts =
        text.strip_prefix('P').filter(|parts| !parts.is_empty() && !parts.ends_with('T'))?;
    let (date, time) = parts.split_once('T').unwrap_or((parts, ""));
    let days = seconds_of(date, &[('D', 86_400.0)])?;
    let rest = seconds_of(time, &[('H', 3_600.0), ('M', 60.0), ('S', 1.0)])?;
    Duration::try_from_secs_f64(days + rest).ok()
}

fn seconds_of(mut text: &str, units: &[(char, f64)]) -> Option<f64> {
    let mut sum = 0.0;
    for (unit, seconds) in units {
        let Some((number, rest)) = text.split_once(*unit) else { continue };
        let is_decimal = number.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        sum += number.parse::<f64>().ok().filter(|_| is_decimal)? * seconds;
        text = rest;
    }
    text.is_empty().then_some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_days_hours_minutes_and_seconds_in_that_order() {
        assert_eq!(iso_duration("P1DT2H3M4.5S"), Some(Duration::from_millis(93_784_500)));
        assert_eq!(iso_duration("pt15m"), Some(Duration::from_secs(900)));
        for wrong in ["", "P", "PT", "P1DT", "P1M", "1h", "PT-1H", "PT1M1H", "PT1E9S", "PTS", "PT1"]
        {
            assert_eq!(iso_duration(wrong), None, "{wrong}");
        }
    }
}
