//! Parses a position in a log: `beginning`, `end`, `committed`, an offset or a time. Never calls
//! the cluster.

use std::str::FromStr;

use waymark_client_core::{OffsetSpec, StartAt};

use super::moment::Moment;

/// The help text for a position.
pub(super) const OFFSET_FORMS: &str = "beginning, end, committed, N or offset:N, time:T where T is RFC 3339, local time without a zone, a date, Unix seconds or ms, or a duration ago such as 90m; time: is optional unless T is a number";

/// A position in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OffsetArg {
    Beginning,
    End,
    Committed,
    Offset(i64),
    Time(Moment),
}

impl FromStr for OffsetArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let offset = |text: &str| match text.parse::<i64>() {
            Ok(offset) if offset >= 0 => Ok(Self::Offset(offset)),
            _ => Err(format!("{text:?} is not a valid offset: write {OFFSET_FORMS}")),
        };
        match text {
            "beginning" | "start" | "earliest" => Ok(Self::Beginning),
            "end" | "latest" => Ok(Self::End),
            "committed" => Ok(Self::Committed),
            _ => match text.split_once(':') {
                Some(("offset", number)) => offset(number),
                Some(("time", moment)) => moment.parse().map(Self::Time),
                _ if text.parse::<i64>().is_ok() => offset(text),
                _ => text.parse().map(Self::Time).or_else(|_| offset(text)),
            },
        }
    }
}

impl OffsetArg {
    /// Returns the start position for a consumer.
    pub(super) fn start(self, now_ms: i64) -> StartAt {
        match self {
            Self::Beginning => StartAt::Beginning,
            Self::End => StartAt::End,
            Self::Committed => StartAt::Committed,
            Self::Offset(offset) => StartAt::Offset(offset),
            Self::Time(moment) => StartAt::Time(moment.unix_ms(now_ms)),
        }
    }

    /// Returns the query that resolves this position, or `None` for an explicit offset (already
    /// known) and a committed offset (not in the log).
    pub(super) fn lookup(self, now_ms: i64) -> Option<OffsetSpec> {
        match self {
            Self::Beginning => Some(OffsetSpec::Earliest),
            Self::End => Some(OffsetSpec::Latest),
            Self::Time(moment) => Some(OffsetSpec::AtTime(moment.unix_ms(now_ms))),
            Self::Committed | Self::Offset(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_write_a_place_is_understood() {
        let parsed = |text: &str| text.parse::<OffsetArg>();
        assert_eq!(parsed("beginning"), Ok(OffsetArg::Beginning));
        assert_eq!(parsed("end"), Ok(OffsetArg::End));
        assert_eq!(parsed("committed"), Ok(OffsetArg::Committed));
        assert_eq!(parsed("17"), Ok(OffsetArg::Offset(17)));
        assert_eq!(parsed("offset:17"), Ok(OffsetArg::Offset(17)));
        assert_eq!(parsed("20261226"), Ok(OffsetArg::Offset(20_261_226)));
        assert_eq!(parsed("time:20261226"), parsed("2026-12-26"));
        assert!(matches!(parsed("2026-12-26"), Ok(OffsetArg::Time(Moment::Local(_)))));
        assert_eq!(parsed("time:5"), Ok(OffsetArg::Time(Moment::At(5000))));
        assert_eq!(parsed("time:1970-01-01T00:00:01Z"), Ok(OffsetArg::Time(Moment::At(1000))));
    }

    #[test]
    fn what_is_no_place_is_refused_with_what_is() {
        for text in ["", "-1", "offset:x", "offset:-3", "time:never", "somewhere"] {
            let error = text.parse::<OffsetArg>().unwrap_err();
            assert!(error.contains("write") || error.contains("before"), "{text}: {error}");
        }
    }
}
