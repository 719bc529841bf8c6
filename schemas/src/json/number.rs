//! Exact decimal numbers, because in floating point 0.3 is no multiple of 0.1.

use std::cmp::Ordering;
use std::fmt;

use serde_json::Value;

use crate::model::{SchemaError, SchemaResult};

/// `sign` × `digits` × 10^`exponent`. The digits neither begin nor end with a zero.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct JsonNumber {
    sign: i8,
    digits: Box<str>,
    exponent: i64,
}

impl JsonNumber {
    /// `text` is a number in JSON's syntax.
    pub(super) fn of(text: &str) -> Self {
        let (mantissa, power) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = format!("{whole}{fraction}");
        let padded = all.trim_start_matches(['-', '0']);
        let digits = padded.trim_end_matches('0');
        if digits.is_empty() {
            return Self::default();
        }
        let power = power.parse().unwrap_or(if power.contains('-') { i32::MIN } else { i32::MAX });
        Self {
            sign: if text.starts_with('-') { -1 } else { 1 },
            digits: digits.into(),
            exponent: i64::from(power) + length(padded) - length(digits) - length(fraction),
        }
    }

    pub(super) fn is_positive(&self) -> bool {
        self.sign > 0
    }

    pub(super) fn is_count(&self) -> bool {
        self.sign >= 0 && self.exponent >= 0
    }

    /// A factor of more than 64 bits divides only itself.
    pub(super) fn is_multiple_of(&self, factor: &Self) -> bool {
        if self.sign == 0 || self == factor {
            return true;
        }
        let shift = usize::try_from(self.exponent - factor.exponent);
        let (Ok(shift), Ok(divisor @ 1..)) = (shift, factor.digits.parse::<u64>()) else {
            return false;
        };
        // Zeros only add twos and fives, of which the divisor has fewer than 64.
        let digits = self.digits.bytes().chain(std::iter::repeat_n(b'0', shift.min(64)));
        digits.fold(0, |rest, digit| (rest * 10 + u128::from(digit - b'0')) % u128::from(divisor))
            == 0
    }

    pub(super) fn compare(&self, other: &Self) -> Ordering {
        let scale = |number: &Self| number.exponent + length(&number.digits);
        let size = (scale(self), &self.digits).cmp(&(scale(other), &other.digits));
        self.sign.cmp(&other.sign).then(if self.sign < 0 { size.reverse() } else { size })
    }

    pub(super) fn to_value(&self) -> SchemaResult<Value> {
        let too_large = |_| SchemaError::new(format!("the number {self} is too large to validate"));
        self.to_string().parse().map(Value::Number).map_err(too_large)
    }
}

fn length(text: &str) -> i64 {
    i64::try_from(text.len()).unwrap_or(i64::MAX)
}

impl fmt::Display for JsonNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { digits, exponent, .. } = self;
        let sign = if self.sign < 0 { "-" } else { "" };
        let places = usize::try_from(exponent.unsigned_abs()).unwrap_or(usize::MAX);
        match exponent {
            _ if self.sign == 0 => f.write_str("0"),
            0..=20 => write!(f, "{sign}{digits}{}", "0".repeat(places)),
            -20..0 => {
                let padded = format!("{digits:0>width$}", width = places + 1);
                let (whole, fraction) = padded.split_at(padded.len() - places);
                write!(f, "{sign}{whole}.{fraction}")
            }
            _ => write!(f, "{sign}{digits}e{exponent}"),
        }
    }
}
