//! Finds the history events related to a violation: those that mention the same values and offsets,
//! with their times. Checks nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::history::Event;
use crate::share_history::{ShareEvent, ShareFact};
use crate::transaction_history::TransactionEvent;

/// Events that are shown for one piece of evidence.
const SHOWN: usize = 12;
/// Smaller numbers, such as partition and node ids, occur in every event and are ignored.
const TELLING: u64 = 16;

/// Formats the first events that share a number with the evidence, one line each.
#[must_use]
pub fn around(events: &[(Duration, Event)], evidence: &str) -> Vec<String> {
    let named = numbers(evidence);
    let tells = |(_, event): &&(Duration, Event)| match event {
        // These events would match any evidence.
        Event::Settled { .. }
        | Event::Compared { .. }
        | Event::Share(ShareEvent { fact: ShareFact::Drained(_), .. })
        | Event::Transaction(TransactionEvent::Settled { .. }) => false,
        event => !numbers(&format!("{event:?}")).is_disjoint(&named),
    };
    let line = |(at, event): &(Duration, Event)| format!("{:>8.3} s  {event:?}", at.as_secs_f64());
    events.iter().filter(tells).take(SHOWN).map(line).collect()
}

fn numbers(text: &str) -> BTreeSet<u64> {
    let runs = text.split(|letter: char| !letter.is_ascii_digit());
    runs.filter_map(|run| run.parse().ok()).filter(|number| *number >= TELLING).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_events_of_a_lost_value_are_shown_and_no_others() {
        let at = Duration::from_millis(1_500);
        let sent = |value| Event::AppendInvoked { partition: 1, producer: 1, value };
        let acknowledged = Event::AppendOk { partition: 1, offset: 40, value: 777 };
        let events = [(at, sent(777)), (at, sent(778)), (at, acknowledged)];
        let shown = around(&events, "value 777 was acknowledged at partition 1 offset 40");
        assert_eq!(shown.len(), 2);
        assert!(shown[0].starts_with("   1.500 s  AppendInvoked"), "{shown:?}");
    }
}
