//! S36b: reads and lookups by time of a tiered topic give what its reference has. The clients
//! compare, because a record of that topic follows from its offset.

use crate::history::Event;

pub(super) fn check(events: &[Event]) -> Vec<String> {
    let wrong = |event: &Event| match event {
        Event::WrongAcrossTiers { what } => Some(what.clone()),
        _ => None,
    };
    events.iter().find_map(wrong).into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_answer_is_found() {
        let wrong = Event::WrongAcrossTiers { what: "offset 7 is out of range".to_owned() };
        assert_eq!((check(&[]).len(), check(&[wrong]).len()), (0, 1));
    }
}
