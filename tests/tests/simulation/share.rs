//! Divides a list of cases into the sample that every test run takes, and parts of the rest.

/// One case in this many belongs to the sample.
const ONE_IN: usize = 16;

/// Some cases of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Share {
    Sample,
    /// Part `number`, counted from 1, of the cases outside of the sample.
    Rest {
        number: usize,
        parts: usize,
    },
}

impl Share {
    /// Returns the part of the rest that `SIM_PART` names, or all of the rest.
    pub(crate) fn of_the_rest() -> Self {
        let text = std::env::var("SIM_PART").unwrap_or_else(|_| "1/1".to_owned());
        Self::part(&text).expect("SIM_PART names a part as 2/4 does")
    }

    fn part(text: &str) -> Option<Self> {
        let (number, parts) = text.split_once('/')?;
        let (number, parts) = (number.parse().ok()?, parts.parse().ok()?);
        (1..=parts).contains(&number).then_some(Self::Rest { number, parts })
    }

    pub(crate) fn of<T>(self, all: impl IntoIterator<Item = T>) -> Vec<T> {
        let all = all.into_iter();
        match self {
            Self::Sample => all.step_by(ONE_IN).collect(),
            Self::Rest { number, parts } => {
                let rest = all.enumerate().filter(|(index, _)| index % ONE_IN != 0);
                rest.map(|(_, case)| case).skip(number - 1).step_by(parts).collect()
            }
        }
    }
}

#[test]
fn the_sample_and_the_parts_of_the_rest_hold_every_case_once() {
    for parts in 1..=9 {
        let rest = (1..=parts).map(|number| Share::Rest { number, parts });
        let mut cases: Vec<u32> = rest.chain([Share::Sample]).flat_map(|it| it.of(0..50)).collect();
        cases.sort_unstable();
        assert_eq!(cases, Vec::from_iter(0..50), "with {parts} parts");
    }
}

#[test]
fn a_part_that_does_not_exist_is_refused() {
    assert_eq!(Share::part("2/4"), Some(Share::Rest { number: 2, parts: 4 }));
    assert_eq!(["0/4", "5/4", "1/0", "2", "all"].map(Share::part), [None; 5]);
}
