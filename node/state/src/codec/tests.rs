//! Codec tests: commands round-trip, and corrupt or refused input leaves no trace.

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::batch::tests::batch;
use crate::command::{Produce, ProduceItem};
use crate::feature::Feature;
use crate::groups::{Actor, ChangeKind, GroupChange, GroupEntry, GroupReset};
use crate::producer::SequenceRule;
use crate::tests::arbitrary;

proptest! {
    #[test]
    fn a_command_reads_back_from_its_bytes(command in arbitrary::command()) {
        prop_assert_eq!(Command::decode(command.to_bytes()), Ok(command));
    }

    #[test]
    fn a_command_has_a_feature_exactly_if_its_kind_is_a_later_one(command in arbitrary::command()) {
        let DecodeError::UnknownKind(kind) = unknown_kind(&command.to_bytes()[1..]) else {
            panic!("every kind is a message");
        };
        prop_assert_eq!(command.feature().is_some(), !matches!(kind, 1..=10 | 30 | 32..=45));
    }

    #[test]
    fn random_bytes_are_a_command_or_an_error(mut bytes in prop::collection::vec(any::<u8>(), 0..80)) {
        let _ = Command::decode(Bytes::from(bytes.clone()));
        if let Some(first) = bytes.first_mut() {
            *first = FORMAT_VERSION;
        }
        let _ = Command::decode(Bytes::from(bytes));
    }

    #[test]
    fn a_damaged_command_is_a_command_or_an_error(
        command in arbitrary::command(),
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
    ) {
        let mut bytes = command.to_bytes().to_vec();
        let at = at.index(bytes.len());
        bytes[at] = byte;
        let _ = Command::decode(Bytes::from(bytes));
    }
}

fn produce(sent: &Bytes) -> Command {
    let item = ProduceItem {
        at: Default::default(),
        expected_base_offset: None,
        batch: sent.clone(),
        sequence_rule: SequenceRule::Strict,
        transaction: None,
    };
    Command::Produce(Produce { append_time_ms: 1, items: vec![item] })
}

#[test]
fn a_decoded_batch_is_a_slice_of_the_entry() {
    let entry = produce(&batch(None, 1, 100)).to_bytes();
    let Ok(Command::Produce(decoded)) = Command::decode(entry.clone()) else { panic!("a produce") };
    assert!(entry.as_ptr_range().contains(&decoded.items[0].batch.as_ptr()));
}

#[test]
fn an_unknown_version_and_an_unknown_command_are_told_apart() {
    assert_eq!(Command::decode(Bytes::new()), Err(DecodeError::Empty));
    assert_eq!(Command::decode(Bytes::from_static(&[2])), Err(DecodeError::Version(2)));
    // An empty field 500, as a newer version might write it.
    let later = Bytes::from_static(&[FORMAT_VERSION, 0xa2, 0x1f, 0]);
    assert_eq!(Command::decode(later), Err(DecodeError::UnknownKind(500)));
    // A varint field, although every kind is a message.
    let damaged = Bytes::from_static(&[FORMAT_VERSION, 0xa0, 0x1f, 0]);
    assert_eq!(Command::decode(damaged), Err(DecodeError::UnknownCommand));
    assert_eq!(
        Command::decode(Bytes::from_static(&[FORMAT_VERSION])),
        Err(DecodeError::UnknownCommand)
    );
}

#[test]
fn a_shown_command_tells_no_payload() {
    let mut secret = batch(None, 1, 100).to_vec();
    secret[70..76].copy_from_slice(b"secret");
    let shown = produce(&Bytes::from(secret)).to_string();
    assert_eq!(shown, "produce 1 batches of 100 bytes");
}

/// Whether an entry is written only once every node can apply it.
fn waits_for_its_feature() -> bool {
    let reset =
        GroupReset { items: Vec::new(), kind: ChangeKind::Reset, note: String::new(), seen: None };
    let entry = |change| {
        let (group, actor) = ("readers".to_owned(), Actor::default());
        Command::Group(GroupEntry { group, time_ms: 1, actor, change })
    };
    let (old, new) =
        (entry(GroupChange::Reset(reset.clone())), entry(GroupChange::ResetInPlace(reset)));
    assert!(old.encode(Features::NONE).is_ok(), "every program knows it");
    assert!(new.encode(Features::all()).is_ok());
    new.encode(Features::NONE) == Err(InactiveFeature(Feature::ResetKeepsHandOff))
}

#[test]
fn an_entry_of_a_feature_is_not_written_before_the_feature_is_active() {
    assert!(waits_for_its_feature());
}
