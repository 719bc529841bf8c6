//! Compares numbers by their digits, because a double would round 64-bit ids and decimals.

use std::cmp::Ordering;

/// The number `sign × 0.digits × 10^exponent`.
#[derive(Debug, Clone, Default)]
pub(super) struct ExactNumber {
    sign: i8,
    exponent: i64,
    /// Without zeros at either end.
    digits: String,
}

impl ExactNumber {
    /// Reads a number as JSON writes it. So `007` is none: it is a code, and compares as text.
    pub(super) fn parse(text: &[u8]) -> Option<Self> {
        text.first().filter(|first| matches!(first, b'-' | b'0'..=b'9'))?;
        let text = str::from_utf8(text).ok()?;
        let (sign, rest) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
        let (mantissa, power) = rest.split_once(['e', 'E']).unwrap_or((rest, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
        let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
        if !is_digits(whole) || !is_digits(fraction) || (whole != "0" && whole.starts_with('0')) {
            return None;
        }
        let power = i64::from(power.parse::<i32>().ok()?);
        let mut digits = [whole, fraction].concat();
        digits.drain(..digits.len() - digits.trim_start_matches('0').len());
        let exponent = power + digits.len() as i64 - fraction.len() as i64;
        digits.truncate(digits.trim_end_matches('0').len());
        Some(if digits.is_empty() { Self::default() } else { Self { sign, exponent, digits } })
    }

    pub(super) fn compare(&self, other: &Self) -> Ordering {
        let by_size = (self.exponent, &self.digits).cmp(&(other.exponent, &other.digits));
        self.sign.cmp(&other.sign).then(if self.sign < 0 { by_size.reverse() } else { by_size })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> ExactNumber {
        ExactNumber::parse(text.as_bytes()).unwrap()
    }

    #[test]
    fn numbers_compare_by_every_digit_however_they_are_written() {
        let rising = "-1e3 -20 -3 -0.5 0 1e-9 0.05 0.5 2 10 9007199254740992 9007199254740993 1e99";
        let numbers = Vec::from_iter(rising.split(' ').map(number));
        for (at, one) in numbers.iter().enumerate() {
            for (other_at, other) in numbers.iter().enumerate() {
                assert_eq!(one.compare(other), at.cmp(&other_at), "{one:?} {other:?}");
            }
        }
        for (one, same) in [("1.10", "1.1"), ("100", "1E+2"), ("-0.0", "0"), ("0.012", "12e-3")] {
            assert!(number(one).compare(&number(same)).is_eq(), "{one} {same}");
        }
    }

    #[test]
    fn codes_dates_and_words_are_no_numbers() {
        for text in ["", "-", "007", "1.", ".5", "1e", "2026-12-01", "1.2.3", "+1", "NaN"] {
            assert!(ExactNumber::parse(text.as_bytes()).is_none(), "{text}");
        }
    }
}
