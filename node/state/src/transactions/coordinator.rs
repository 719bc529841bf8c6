//! The transactional ids that this shard coordinates. An id has one transaction at a time: one
//! entry decides it for ever, and the next one opens only once all its markers are applied. Never
//! reads a clock, and never writes a marker: the leader does.

use std::collections::{BTreeMap, BTreeSet};

use waymark_node_base::mutants;

use super::TransactionRefusal::{
    self, Fenced, NotInTransaction, OtherOutcome, StillEnding, TooMany, UnknownProducerId,
};
use super::command::{
    CoordinatorEntry, CoordinatorStep, Decision, ProducerIdAndEpoch, Scope, ScopeAddition,
    TransactionReply,
};
use super::transaction::{Transaction, TransactionPhase};
use crate::groups::Actor;

/// After this epoch, a transactional id gets a new producer id.
pub const LAST_EPOCH: i16 = i16::MAX - 1;

/// What the coordinator knows of a transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionalId {
    /// The only identity that may open a transaction.
    pub producer: ProducerIdAndEpoch,
    /// The identity before it, if its holder may learn the new one.
    pub previous: Option<ProducerIdAndEpoch>,
    /// How long a transaction may be open.
    pub timeout_ms: i32,
    /// The process that has initialized it last.
    pub client: Actor,
    /// The time of its last change, Unix ms.
    pub last_used_ms: i64,
    /// Its latest transaction.
    pub last: Option<Transaction>,
    /// The coordinator has lost entries, so other shards may know later epochs and numbers of this
    /// producer id. The last transaction may end, but the next one needs a new producer id.
    pub is_outdated: bool,
}

/// The transactional ids of a shard.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Coordinator {
    pub(crate) ids: BTreeMap<String, TransactionalId>,
    /// The ids with an unfinished transaction; derived.
    pub(crate) unfinished: BTreeSet<String>,
    /// The partitions and groups of those transactions; derived.
    entries: usize,
    pub(crate) dirty: BTreeSet<String>,
}

type Refusable<T = ()> = Result<T, TransactionRefusal>;

impl Coordinator {
    /// Changes one id. A refused step changes nothing.
    pub(crate) fn apply(&mut self, entry: CoordinatorEntry) -> Refusable<TransactionReply> {
        let CoordinatorEntry { id, time_ms, spare_producer_id, step } = entry;
        let Some(mut known) = self.remove(&id) else {
            let CoordinatorStep::Init { timeout_ms, client, .. } = step else {
                return Err(UnknownProducerId);
            };
            let producer =
                ProducerIdAndEpoch { id: spare_producer_id.ok_or(StillEnding)?, epoch: 0 };
            let new = TransactionalId {
                producer,
                previous: None,
                timeout_ms,
                client,
                last_used_ms: time_ms,
                last: None,
                is_outdated: false,
            };
            self.dirty.insert(id.clone());
            self.insert(id, new);
            return Ok(TransactionReply { producer, ..TransactionReply::default() });
        };
        let reply = known.apply(step, time_ms, spare_producer_id, self.entries);
        if reply.is_ok() {
            known.last_used_ms = time_ms;
            self.dirty.insert(id.clone());
        }
        self.insert(id, known);
        reply
    }

    pub(crate) fn expire(&mut self, last_used_before_ms: i64) {
        self.ids.retain(|id, known| {
            let stays = !known.is_idle_since(last_used_before_ms);
            if !stays {
                self.dirty.insert(id.clone());
            }
            stays
        });
    }

    pub(crate) fn forget(&mut self, ids: Vec<String>, last_used_before_ms: i64) {
        for id in ids {
            if self.ids.get(&id).is_some_and(|known| known.is_idle_since(last_used_before_ms)) {
                self.ids.remove(&id);
                self.dirty.insert(id);
            }
        }
    }

    pub(crate) fn outdate_producer_ids(&mut self) {
        for (id, known) in &mut self.ids {
            known.is_outdated = true;
            self.dirty.insert(id.clone());
        }
    }

    pub(crate) fn insert(&mut self, id: String, known: TransactionalId) {
        if let Some(unfinished) = known.unfinished() {
            self.entries += unfinished.scope.entries();
            self.unfinished.insert(id.clone());
        }
        self.ids.insert(id, known);
    }

    fn remove(&mut self, id: &str) -> Option<TransactionalId> {
        let known = self.ids.remove(id)?;
        if let Some(unfinished) = known.unfinished() {
            self.entries -= unfinished.scope.entries();
            self.unfinished.remove(id);
        }
        Some(known)
    }
}

impl TransactionalId {
    /// Returns the transaction that is open, or has markers to write.
    #[must_use]
    pub fn unfinished(&self) -> Option<&Transaction> {
        self.last.as_ref().filter(|it| !matches!(it.phase, TransactionPhase::Complete(_)))
    }

    /// Returns the open transaction.
    #[must_use]
    pub fn open(&self) -> Option<&Transaction> {
        self.last.as_ref().filter(|it| it.phase == TransactionPhase::Open)
    }

    /// Returns whether an expiry at this time would forget the id.
    #[must_use]
    pub fn is_idle_since(&self, time_ms: i64) -> bool {
        self.last_used_ms < time_ms && self.unfinished().is_none()
    }

    /// Returns whether its next identity has a new producer id.
    #[must_use]
    pub fn needs_producer_id(&self) -> bool {
        self.producer.epoch >= LAST_EPOCH || self.is_outdated
    }

    /// Returns whether only the lost entries can have given out an identity.
    fn has_lost(&self, producer: ProducerIdAndEpoch) -> bool {
        self.is_outdated && producer.id == self.producer.id && producer.epoch > self.producer.epoch
    }

    /// Checks that the producer's open transaction has all of `scope`.
    ///
    /// # Errors
    /// If the producer is not the current one, or has not added all of it.
    pub fn check_added(
        &self,
        producer: ProducerIdAndEpoch,
        scope: &Scope,
    ) -> Refusable<TransactionReply> {
        self.check_current(producer)?;
        self.open().filter(|it| it.scope.covers(scope)).ok_or(NotInTransaction)?;
        Ok(self.reply_to(producer))
    }

    fn check_current(&self, producer: ProducerIdAndEpoch) -> Refusable {
        let earlier = [self.previous, self.last.as_ref().map(|it| it.producer)];
        let mut known = earlier.into_iter().flatten().chain([self.producer]);
        match producer == self.producer {
            true => Ok(()),
            false if self.has_lost(producer) => Err(UnknownProducerId),
            false if known.any(|it| it.id == producer.id) => Err(Fenced),
            false => Err(UnknownProducerId),
        }
    }

    /// Answers a caller. Only the holder of the previous identity learns the current one.
    #[must_use]
    pub fn reply_to(&self, caller: ProducerIdAndEpoch) -> TransactionReply {
        let learns = self.previous == Some(caller) || mutants::planted!("fenced-learns-epoch");
        TransactionReply {
            producer: if learns { self.producer } else { caller },
            number: self.last.as_ref().map_or(0, |it| it.number),
            is_first_of_epoch: self.last.as_ref().is_none_or(|it| it.is_first_of_epoch),
        }
    }

    /// Returns whether a caller that has had the id can neither go on nor learn the new identity.
    #[must_use]
    pub fn has_replaced(&self, caller: ProducerIdAndEpoch) -> bool {
        self.reply_to(caller).producer != self.producer
    }

    fn apply(
        &mut self,
        step: CoordinatorStep,
        time_ms: i64,
        spare: Option<i64>,
        entries_of_others: usize,
    ) -> Refusable<TransactionReply> {
        let open_number = self.open().map(|it| it.number);
        match step {
            CoordinatorStep::Init { known, .. } if known.is_some() && known == self.previous => {}
            CoordinatorStep::Init { known, timeout_ms, client } => {
                if known.is_some_and(|known| known != self.producer && !self.has_lost(known)) {
                    return Err(Fenced);
                }
                let next = self.next_identity(spare)?;
                self.decide(Decision::Replaced);
                self.pass_on_to(next);
                self.previous = known;
                (self.timeout_ms, self.client) = (timeout_ms, client);
            }
            CoordinatorStep::Register(it) => self.register(it, time_ms, entries_of_others)?,
            CoordinatorStep::AddShards { producer, number, shards } => {
                self.check_current(producer)?;
                let open = self.last.as_mut().filter(|_| open_number == Some(number));
                open.ok_or(NotInTransaction)?.scope.shards.extend(shards);
            }
            CoordinatorStep::End { producer, open_number: checked, commits, raises_epoch } => {
                let outcome = if commits { Decision::Committed } else { Decision::Aborted };
                if !self.has_ended(producer, outcome)? {
                    self.check_current(producer)?;
                    if checked != open_number {
                        return Err(StillEnding);
                    }
                    let next = raises_epoch.then(|| self.next_identity(spare)).transpose()?;
                    self.end(outcome, time_ms)?;
                    next.into_iter().for_each(|next| self.pass_on_to(next));
                }
                return Ok(self.reply_to(producer));
            }
            CoordinatorStep::Abort { number, outcome } => {
                open_number.filter(|open| *open == number).ok_or(NotInTransaction)?;
                let next = self.next_identity(spare)?;
                self.decide(outcome);
                if !mutants::planted!("timeout-keeps-epoch") {
                    self.pass_on_to(next);
                }
            }
            CoordinatorStep::Complete { number } => {
                if let Some(last) = self.last.as_mut().filter(|it| it.number == number)
                    && let TransactionPhase::Ending(outcome) = last.phase
                {
                    (last.phase, last.scope) =
                        (TransactionPhase::Complete(outcome), Scope::default());
                }
            }
            CoordinatorStep::RecordAge { number, age_ms } => {
                if let Some(last) = self.last.as_mut().filter(|it| it.number == number) {
                    last.age_ms = last.age_ms.max(age_ms);
                }
            }
        }
        Ok(self.reply_to(self.producer))
    }

    fn next_identity(&self, spare: Option<i64>) -> Refusable<ProducerIdAndEpoch> {
        Ok(match self.needs_producer_id() {
            true => ProducerIdAndEpoch { id: spare.ok_or(StillEnding)?, epoch: 0 },
            false => ProducerIdAndEpoch { epoch: self.producer.epoch + 1, ..self.producer },
        })
    }

    fn pass_on_to(&mut self, next: ProducerIdAndEpoch) {
        self.previous = Some(std::mem::replace(&mut self.producer, next));
        self.is_outdated = false;
    }

    /// Decides the open transaction, if there is one.
    fn decide(&mut self, outcome: Decision) {
        if let Some(open) = self.last.as_mut().filter(|it| it.phase == TransactionPhase::Open) {
            open.phase = TransactionPhase::Ending(outcome);
        }
    }

    fn next_transaction(&self, time_ms: i64) -> Transaction {
        Transaction {
            number: self.last.as_ref().map_or(1, |it| it.number.saturating_add(1)),
            producer: self.producer,
            is_first_of_epoch: self.last.as_ref().is_none_or(|it| it.producer != self.producer),
            phase: TransactionPhase::Open,
            scope: Scope::default(),
            began_ms: time_ms,
            age_ms: 0,
            atomic: None,
        }
    }

    fn register(&mut self, asked: ScopeAddition, time_ms: i64, of_others: usize) -> Refusable {
        let ScopeAddition { producer, mut scope, is_implicit, atomic, max_entries } = asked;
        self.check_current(producer)?;
        let mut open = match self.unfinished() {
            None if self.is_outdated => return Err(UnknownProducerId),
            None => Transaction { atomic, ..self.next_transaction(time_ms) },
            Some(it) if it.phase == TransactionPhase::Open && atomic.is_none() => {
                if it.scope.covers(&scope) {
                    return Ok(());
                }
                it.clone()
            }
            Some(_) => return Err(StillEnding),
        };
        if is_implicit && !open.is_first_of_epoch {
            return Err(NotInTransaction);
        }
        open.scope.shards.append(&mut scope.shards);
        open.scope.partitions.append(&mut scope.partitions);
        open.scope.groups.append(&mut scope.groups);
        if (of_others + open.scope.entries()) as u64 > max_entries {
            return Err(TooMany);
        }
        self.last = Some(open);
        Ok(())
    }

    /// Returns whether the producer's last transaction is decided like this already.
    fn has_ended(&self, producer: ProducerIdAndEpoch, asked: Decision) -> Refusable<bool> {
        let last = self.last.as_ref().filter(|it| it.producer == producer);
        match (last.and_then(|it| it.phase.outcome()), asked) {
            (None, _) => Ok(false),
            (Some(Decision::Committed), Decision::Committed) => Ok(true),
            (Some(Decision::Committed), _) | (Some(Decision::Aborted), Decision::Committed) => {
                Err(OtherOutcome)
            }
            // Kafka Streams survives being fenced, but not the other refusal.
            (Some(_), Decision::Committed) => Err(Fenced),
            (Some(_), _) => Ok(true),
        }
    }

    fn end(&mut self, outcome: Decision, time_ms: i64) -> Refusable {
        match self.unfinished().map(|it| it.phase) {
            Some(TransactionPhase::Open) => self.decide(outcome),
            _ if outcome == Decision::Committed => return Err(NotInTransaction),
            Some(_) => return Err(StillEnding),
            None if mutants::planted!("empty-abort-uncounted") => {}
            // It counts as a transaction, so that its late copy cannot end the next one.
            None => {
                let phase = TransactionPhase::Complete(outcome);
                self.last = Some(Transaction { phase, ..self.next_transaction(time_ms) });
            }
        }
        Ok(())
    }
}
