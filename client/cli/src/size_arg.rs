//! Reads a number of bytes from the command line.

pub(super) fn bytes(text: &str) -> Result<i64, String> {
    let (digits, unit) =
        text.split_at(text.find(|it: char| !it.is_ascii_digit()).unwrap_or(text.len()));
    let units = [("", 0), ("B", 0), ("KiB", 10), ("MiB", 20), ("GiB", 30), ("TiB", 40)];
    let shift = units.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(unit.trim()));
    let read = digits
        .parse::<i64>()
        .ok()
        .zip(shift)
        .and_then(|(count, (_, shift))| count.checked_mul(1 << shift));
    read.ok_or_else(|| "write a whole number of bytes, or of KiB, MiB, GiB or TiB".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_a_whole_number_with_a_binary_unit_or_none() {
        assert_eq!(
            ["0", "1000", "10MiB", "2 kib"].map(|it| bytes(it).unwrap()),
            [0, 1000, 10 << 20, 2048]
        );
        assert!(
            ["", "-1", "1.5MiB", "10MB", "9999999999999GiB"].iter().all(|it| bytes(it).is_err())
        );
    }
}
