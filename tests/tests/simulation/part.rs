//! Chooses the part of a long list of cases that one test run takes.

/// The part of a run that names none.
const USUAL: &str = "1/16";

/// Every `parts`-th case of a list, beginning with case `number`, which is counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ListPart {
    number: usize,
    parts: usize,
}

impl ListPart {
    fn parse(text: &str) -> Option<Self> {
        let (number, parts) = text.split_once('/')?;
        let (number, parts) = (number.parse().ok()?, parts.parse().ok()?);
        (1..=parts).contains(&number).then_some(Self { number, parts })
    }

    fn of<T>(self, all: impl IntoIterator<Item = T>) -> Vec<T> {
        all.into_iter().skip(self.number - 1).step_by(self.parts).collect()
    }
}

/// Returns the cases of the part that the variable `SIM_PART` names.
pub(crate) fn part_of<T>(all: impl IntoIterator<Item = T>) -> Vec<T> {
    let text = std::env::var("SIM_PART").unwrap_or_else(|_| USUAL.to_owned());
    ListPart::parse(&text).expect("SIM_PART names a part as 2/16 does, or all as 1/1").of(all)
}

#[test]
fn all_parts_together_hold_every_case_once() {
    for parts in 1..=16 {
        let each = (1..=parts).map(|number| ListPart { number, parts });
        let mut cases: Vec<u32> = each.flat_map(|part| part.of(0..50)).collect();
        cases.sort_unstable();
        assert_eq!(cases, Vec::from_iter(0..50), "with {parts} parts");
    }
}

#[test]
fn a_part_that_does_not_exist_is_refused() {
    assert_eq!(ListPart::parse("2/4"), Some(ListPart { number: 2, parts: 4 }));
    assert_eq!(["0/4", "5/4", "1/0", "2", "all"].map(ListPart::parse), [None; 5]);
}
