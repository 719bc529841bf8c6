//! Dates and times as ISO 8601 writes them, for records that hold them as numbers.

use std::cmp::Ordering;

use chrono::{DateTime, FixedOffset, NaiveDate, NaiveTime, Timelike as _};

pub(crate) const SECOND: i128 = 1_000_000_000;
pub(crate) const DAY: i128 = 86_400 * SECOND;
/// From the year 0 to the year 9999.
const SHOWN_SECONDS: std::ops::Range<i64> = -62_167_219_200..253_402_300_800;

/// What a text says of a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TimeForm {
    Date,
    OfDay,
    /// A date with a time of day.
    Local,
    /// That, with a time zone.
    Zoned,
}

/// A point in time, or a time of day. A date is its midnight, and without a zone it is in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeValue {
    pub(crate) form: TimeForm,
    /// Since 1970, or since midnight.
    pub(crate) nanos: i128,
}

fn split_time_of_day(text: &str) -> Option<(i128, &str)> {
    let [_, _, b':', _, _, ..] = text.as_bytes() else { return None };
    let mut formats = ["%H:%M:%S%.f", "%H:%M"].into_iter();
    let (time, rest) =
        formats.find_map(|format| NaiveTime::parse_and_remainder(text, format).ok())?;
    Some((
        i128::from(time.num_seconds_from_midnight()) * SECOND + i128::from(time.nanosecond()),
        rest,
    ))
}

impl TimeValue {
    /// Reads `2024-01-31`, `10:15` or `2024-01-31T10:15:30.5+01:00`. Seconds and zone are optional.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let [b'0'..=b'9', _, _, _, b'-', _, _, b'-', _, _, ..] = text.as_bytes() else {
            let (nanos, "") = split_time_of_day(text)? else { return None };
            return Some(Self { form: TimeForm::OfDay, nanos });
        };
        let (date, rest) = NaiveDate::parse_and_remainder(text, "%Y-%m-%d").ok()?;
        let midnight = i128::from(date.and_time(NaiveTime::MIN).and_utc().timestamp()) * SECOND;
        if rest.is_empty() {
            return Some(Self { form: TimeForm::Date, nanos: midnight });
        }
        let (of_day, zone) = split_time_of_day(rest.strip_prefix(['T', 't', ' '])?)?;
        let (form, ahead) = match zone {
            "" => (TimeForm::Local, 0),
            "Z" | "z" => (TimeForm::Zoned, 0),
            _ if zone.len() > "+00:00".len() => return None,
            _ => (TimeForm::Zoned, zone.parse::<FixedOffset>().ok()?.local_minus_utc()),
        };
        Some(Self { form, nanos: midnight + of_day - i128::from(ahead) * SECOND })
    }

    /// Returns `None` if only one of the two is a time of day.
    #[must_use]
    pub fn compare(self, other: Self) -> Option<Ordering> {
        let is_of_day = |time: Self| time.form == TimeForm::OfDay;
        (is_of_day(self) == is_of_day(other)).then(|| self.nanos.cmp(&other.nanos))
    }

    /// Returns `None` for a time that has no such text.
    pub(crate) fn text(self) -> Option<String> {
        let seconds = i64::try_from(self.nanos.div_euclid(SECOND)).ok()?;
        let fraction = u32::try_from(self.nanos.rem_euclid(SECOND)).ok()?;
        let (format, shown) = match self.form {
            TimeForm::Date => ("%Y-%m-%d", SHOWN_SECONDS),
            TimeForm::OfDay => ("%H:%M:%S%.f", 0..86_400),
            TimeForm::Local => ("%Y-%m-%dT%H:%M:%S%.f", SHOWN_SECONDS),
            TimeForm::Zoned => ("%Y-%m-%dT%H:%M:%S%.fZ", SHOWN_SECONDS),
        };
        let time =
            DateTime::from_timestamp(seconds, fraction).filter(|_| shown.contains(&seconds))?;
        Some(time.format(format).to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_read_in_each_form_and_written_in_one() {
        for (given, written) in [
            ("2024-01-31", "2024-01-31"),
            ("10:15", "10:15:00"),
            ("2024-01-31 10:15:30.25", "2024-01-31T10:15:30.250"),
            ("2024-01-31T00:15+01:00", "2024-01-30T23:15:00Z"),
            ("1969-12-31T23:59:59.999999Z", "1969-12-31T23:59:59.999999Z"),
        ] {
            assert_eq!(TimeValue::parse(given).and_then(TimeValue::text).unwrap(), written);
        }
        for text in [
            "",
            "2024",
            "2024-1-31",
            "2024-02-30",
            "2024-01-31T",
            "25:00",
            "10:15 am",
            "2024-01-31T10:15+01:00x",
        ] {
            assert_eq!(TimeValue::parse(text), None, "{text}");
        }
    }
}
