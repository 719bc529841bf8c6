//! The rows of transactions: tags 21 to 24.

use prost::Message as _;
use waymark_proto::ids::TopicPartition;
use waymark_proto::stored::{
    ForgottenMarkersRow, ParticipantRow, PendingOffsetsRow, StoredProducer, TransactionalIdRow,
    participant_row, pending_offsets_row, transactional_id_row,
};

use super::key::{
    FORGOTTEN_MARKERS, KeyReader, KeyWriter, PARTICIPANT, PENDING_OFFSETS, TRANSACTIONAL_ID,
    read_key,
};
use super::{RowError, read, row};
use crate::codec::DecodeError;
use crate::codec::transactions::{
    atomic, outcome, partition, producer, scope, stored_atomic, stored_outcome, stored_partition,
    stored_producer, stored_scope,
};
use crate::command::OffsetCommit;
use crate::groups::Actor;
use crate::pending_offsets::PendingOffset;
use crate::reply::Row;
use crate::shard::ShardState;
use crate::transactions::participant::{EndedTransaction, Participant};
use crate::transactions::{OpenWrites, Transaction, TransactionPhase, TransactionalId};

const FAMILY: &str = "transaction";

fn malformed(source: DecodeError) -> RowError {
    RowError::Value { family: FAMILY, source }
}

pub(super) fn drain(state: &mut ShardState, rows: &mut Vec<Row>) {
    let (first, participant) = (rows.len(), &mut state.participant);
    for id in std::mem::take(&mut state.coordinator.dirty) {
        let key = KeyWriter::new(TRANSACTIONAL_ID).text(&id).finish();
        rows.push(Row { key, value: state.coordinator.ids.get(&id).map(TransactionalId::encode) });
    }
    for id in std::mem::take(&mut participant.dirty) {
        rows.push(row(
            KeyWriter::new(PARTICIPANT).int64(id).finish(),
            participant_row(participant, id),
        ));
    }
    if std::mem::take(&mut participant.is_forgotten_dirty) {
        let forgotten = ForgottenMarkersRow { highest_index: participant.forgotten };
        rows.push(row(KeyWriter::new(FORGOTTEN_MARKERS).finish(), Some(forgotten)));
    }
    let pending = &mut state.groups.offsets.pending;
    for (group, at) in std::mem::take(&mut pending.dirty) {
        let offsets: Vec<_> = pending.of(&group, at).iter().map(stored_pending).collect();
        let key = KeyWriter::new(PENDING_OFFSETS).text(&group).partition(at).finish();
        rows.push(row(key, (!offsets.is_empty()).then_some(PendingOffsetsRow { offsets })));
    }
    // Keys begin with the length of a name, so they do not sort as the names do.
    rows[first..].sort_by(|a, b| a.key.cmp(&b.key));
}

pub(super) fn load(
    state: &mut ShardState,
    tag: u8,
    key: &[u8],
    value: &[u8],
) -> Result<(), RowError> {
    match tag {
        TRANSACTIONAL_ID => {
            let id = read_key(FAMILY, key, KeyReader::text)?;
            state.coordinator.insert(id.to_owned(), TransactionalId::decode(value)?);
        }
        PARTICIPANT => {
            let (id, stored) = (read_key(FAMILY, key, KeyReader::int64)?, read(FAMILY, value)?);
            load_participant(&mut state.participant, id, stored).map_err(malformed)?;
        }
        FORGOTTEN_MARKERS => {
            read_key(FAMILY, key, |_| Ok(()))?;
            state.participant.forgotten = read::<ForgottenMarkersRow>(FAMILY, value)?.highest_index;
        }
        _ => {
            let (group, at) = read_key(FAMILY, key, |key| Ok((key.text()?, key.partition()?)))?;
            let stored = read::<PendingOffsetsRow>(FAMILY, value)?.offsets.into_iter();
            let pending = &mut state.groups.offsets.pending;
            pending.put(group, at, stored.map(|it| pending_offset(at, it)).collect());
            pending.dirty.clear();
        }
    }
    Ok(())
}

impl TransactionalId {
    /// Returns the value of its row, in which a coordinator also tells other nodes of it.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let last = |it: &Transaction| transactional_id_row::Transaction {
            number: it.number,
            producer: Some(stored_producer(it.producer)),
            is_first_of_epoch: it.is_first_of_epoch,
            outcome: stored_outcome(it.phase.outcome()),
            is_complete: matches!(it.phase, TransactionPhase::Complete(_)),
            scope: Some(stored_scope(&it.scope)),
            began_ms: it.began_ms,
            age_ms: it.age_ms,
            atomic: it.atomic.map(stored_atomic),
        };
        let stored = TransactionalIdRow {
            producer: Some(stored_producer(self.producer)),
            previous: self.previous.map(stored_producer),
            timeout_ms: self.timeout_ms,
            client_id: self.client.client_id.clone(),
            address: self.client.address.clone(),
            last_used_ms: self.last_used_ms,
            last: self.last.as_ref().map(last),
            is_outdated: self.is_outdated,
        };
        stored.encode_to_vec()
    }

    /// Reads what [`Self::encode`] has written.
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn decode(value: &[u8]) -> Result<Self, RowError> {
        let stored: TransactionalIdRow = read(FAMILY, value)?;
        let TransactionalIdRow { timeout_ms, client_id, address, last_used_ms, .. } = stored;
        Ok(Self {
            producer: producer(stored.producer).map_err(malformed)?,
            previous: stored
                .previous
                .map(|it| producer(Some(it)))
                .transpose()
                .map_err(malformed)?,
            timeout_ms,
            client: Actor { member: String::new(), client_id, address },
            last_used_ms,
            last: stored.last.map(transaction).transpose().map_err(malformed)?,
            is_outdated: stored.is_outdated,
        })
    }
}

fn transaction(stored: transactional_id_row::Transaction) -> Result<Transaction, DecodeError> {
    Ok(Transaction {
        number: stored.number,
        producer: producer(stored.producer)?,
        is_first_of_epoch: stored.is_first_of_epoch,
        phase: match outcome(stored.outcome) {
            None => TransactionPhase::Open,
            Some(outcome) if stored.is_complete => TransactionPhase::Complete(outcome),
            Some(outcome) => TransactionPhase::Ending(outcome),
        },
        scope: scope(stored.scope)?,
        began_ms: stored.began_ms,
        age_ms: stored.age_ms,
        atomic: stored.atomic.map(atomic),
    })
}

fn participant_row(participant: &Participant, id: i64) -> Option<ParticipantRow> {
    if let Some(&EndedTransaction { number, marker_index }) = participant.ended.get(&id) {
        let marker_index = Some(marker_index);
        return Some(ParticipantRow { number, marker_index, ..ParticipantRow::default() });
    }
    let open = participant.open.get(&id)?;
    let written = |(&at, &first_offset)| participant_row::Written {
        at: Some(stored_partition(at)),
        first_offset,
    };
    Some(ParticipantRow {
        number: open.number,
        marker_index: None,
        transactional_id: open.id.to_string(),
        epoch: open.producer.epoch.into(),
        partitions: open.partitions.iter().map(written).collect(),
        group_ids: open.groups.iter().cloned().collect(),
    })
}

fn load_participant(
    participant: &mut Participant,
    id: i64,
    stored: ParticipantRow,
) -> Result<(), DecodeError> {
    let ParticipantRow { number, epoch, .. } = stored;
    if let Some(marker_index) = stored.marker_index {
        participant.insert_ended(id, EndedTransaction { number, marker_index });
        return Ok(());
    }
    let written = |it: participant_row::Written| {
        Ok((partition(&it.at.unwrap_or_default())?, it.first_offset))
    };
    let open = OpenWrites {
        id: stored.transactional_id.into(),
        producer: producer(Some(StoredProducer { id, epoch }))?,
        number,
        partitions: stored
            .partitions
            .into_iter()
            .map(written)
            .collect::<Result<_, DecodeError>>()?,
        groups: stored.group_ids.into_iter().collect(),
    };
    participant.open.insert(id, open);
    Ok(())
}

fn stored_pending(pending: &PendingOffset) -> pending_offsets_row::Offset {
    let PendingOffset { producer_id, number, generation, commit, actor } = pending.clone();
    let OffsetCommit { offset, leader_epoch, metadata, fencing_epoch, .. } = commit;
    let Actor { member: member_id, client_id, address } = actor;
    pending_offsets_row::Offset {
        producer_id,
        number,
        generation,
        offset,
        leader_epoch,
        metadata,
        fencing_epoch,
        member_id,
        client_id,
        address,
    }
}

fn pending_offset(at: TopicPartition, stored: pending_offsets_row::Offset) -> PendingOffset {
    let pending_offsets_row::Offset { offset, leader_epoch, metadata, fencing_epoch, .. } = stored;
    PendingOffset {
        producer_id: stored.producer_id,
        number: stored.number,
        generation: stored.generation,
        commit: OffsetCommit {
            at,
            offset,
            leader_epoch,
            metadata,
            expected_offset: None,
            fencing_epoch,
        },
        actor: Actor {
            member: stored.member_id,
            client_id: stored.client_id,
            address: stored.address,
        },
    }
}
