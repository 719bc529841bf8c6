//! Tests the imports that scripted fetches become.

use waymark_proto::batch::decode;

use super::*;

const ENTRY: usize = 1 << 20;

fn placed(batch: Bytes, offset: i64, attributes: i16) -> Bytes {
    let mut batch = BytesMut::from(batch);
    batch[field::BASE_OFFSET].copy_from_slice(&offset.to_be_bytes());
    batch[field::LEADER_EPOCH].copy_from_slice(&3_i32.to_be_bytes());
    batch[field::ATTRIBUTES].copy_from_slice(&attributes.to_be_bytes());
    seal(&mut batch);
    batch.freeze()
}

fn of_producer(offset: i64, count: usize, producer: Option<i64>) -> Bytes {
    let record = PlainRecord { value: Some(vec![7; 100].into()), ..PlainRecord::default() };
    let stamp = producer.map(|id| ProducerStamp { id, epoch: 0, base_sequence: 0 });
    let batch = encode(&vec![record; count], Compression::None, stamp).unwrap();
    placed(batch, offset, producer.map_or(0, |_| TRANSACTIONAL))
}

fn records(offset: i64, count: usize) -> Bytes {
    of_producer(offset, count, None)
}

fn parsed(batch: &Bytes) -> ReceivedBatch {
    ReceivedBatch::split_from(&mut batch.clone(), true).unwrap()
}

fn aborts(offset: i64, producer: i64) -> Bytes {
    abort_marker(offset, Some(&parsed(&of_producer(0, 1, Some(producer))))).unwrap()
}

/// What a partition holds after the imports, and why they end.
#[derive(Debug, PartialEq)]
struct Copied {
    offsets: Vec<i64>,
    end: i64,
    has_gaps: bool,
    problem: Option<MirrorProblem>,
}

fn copy(from: i64, batches: &[Bytes], aborted: &[(i64, i64)], entry_bytes: usize) -> Copied {
    let fetched =
        Fetched { records: batches.concat().into(), aborted: aborted.into(), ..Fetched::default() };
    let mut queue = ImportQueue::after(from);
    let problem = queue.extend(fetched, entry_bytes).err();
    let mut copied = Copied { offsets: Vec::new(), end: from, has_gaps: false, problem };
    while let Some(import) = queue.pop() {
        assert_eq!(import.from, copied.end);
        assert!(parsed(import.batches.last().unwrap()).header.count > 0, "it ends with a filler");
        for batch in &import.batches {
            assert_eq!(parsed(batch).base_offset, copied.end);
            copied.end = parsed(batch).last_offset() + 1;
            copied
                .offsets
                .extend(decode(batch.clone()).unwrap().iter().map(|record| record.offset));
        }
        assert_eq!(import.to, copied.end);
        copied.has_gaps |= import.has_gaps;
    }
    assert_eq!(queue.end(), copied.end);
    copied
}

fn whole(offsets: &[i64], end: i64, has_gaps: bool) -> Copied {
    Copied { offsets: offsets.to_vec(), end, has_gaps, problem: None }
}

#[test]
fn records_below_the_end_and_a_batch_that_is_cut_short_are_left_out() {
    let batches = [records(0, 2), records(2, 3), records(5, 1).slice(..70)];
    assert_eq!(copy(3, &batches, &[], ENTRY), whole(&[3, 4], 5, false));
}

#[test]
fn an_aborted_transaction_is_dropped_and_the_next_one_of_its_producer_is_not() {
    mutants::holds_unless("aborted-imported", || {
        let (aborted, other) = (of_producer(0, 2, Some(7)), of_producer(2, 1, Some(8)));
        let batches = [aborted, other, aborts(3, 7), of_producer(4, 1, Some(7))];
        copy(0, &batches, &[(0, 7)], ENTRY) == whole(&[2, 4], 5, false)
    });
}

#[test]
fn a_fetch_that_ends_with_dropped_offsets_ends_with_a_marker() {
    assert_eq!(copy(0, &[of_producer(0, 3, Some(7))], &[(0, 7)], ENTRY), whole(&[], 3, false));
    let emptied = placed(filler(0, 4), 1, 0);
    assert_eq!(copy(0, &[records(0, 1), emptied], &[], ENTRY), whole(&[0], 5, true));
}

#[test]
fn a_compacted_batch_ends_at_its_last_record() {
    let mut compacted = BytesMut::from(records(0, 2));
    compacted[field::LAST_OFFSET_DELTA].copy_from_slice(&5_i32.to_be_bytes());
    let compacted = placed(compacted.freeze(), 4, 0);
    let copied = copy(0, &[compacted, records(10, 1)], &[], ENTRY);
    assert_eq!(copied, whole(&[4, 5, 10], 11, true));
}

#[test]
fn a_large_batch_is_split_and_a_large_record_stops_the_copy() {
    assert_eq!(copy(0, &[records(0, 4)], &[], 300), whole(&[0, 1, 2, 3], 4, false));
    let stopped = copy(0, &[records(0, 4)], &[], 100);
    assert_eq!(
        (stopped.end, stopped.problem),
        (0, Some(problem(MirrorProblemKind::TooLarge, Some(4))))
    );
}

#[test]
fn a_damaged_batch_and_an_old_format_stop_the_copy_after_what_precedes_them() {
    let changed = |batch: Bytes, position: usize, byte| {
        let mut batch = BytesMut::from(batch);
        batch[position] = byte;
        batch.freeze()
    };
    let damaged =
        copy(0, &[records(0, 1), changed(records(1, 2), 90, 0), records(3, 1)], &[], ENTRY);
    assert_eq!(
        (damaged.end, damaged.problem),
        (1, Some(problem(MirrorProblemKind::Corrupt, Some(3))))
    );
    let old = |offset| changed(records(offset, 1), field::MAGIC, 1);
    let stopped = copy(0, &[records(0, 1), old(1), old(2), records(3, 1)], &[], ENTRY);
    assert_eq!(
        (stopped.end, stopped.problem),
        (1, Some(problem(MirrorProblemKind::OldFormat, Some(3))))
    );
}
