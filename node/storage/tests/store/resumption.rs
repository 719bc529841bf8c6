//! After a restart, a damaged range is narrowed to the frames that cannot be trusted, and the
//! batches after it can be read without a repair.

use bytes::Bytes;
use waymark_node_storage::disk::{Disk, OpenMode};
use waymark_node_storage::shard_store::{ShardStore, StoreError};
use waymark_proto::ids::TopicPartition;
use waymark_sim_disk::SimDisk;
use waymark_sim_disk::store_model::{Logs, open, read_file, segments, simulated};

/// The segment has this many frames of this size, and each has two offsets.
const FRAMES: usize = 8;
const FRAME: usize = 32 + 61 + 150;
const END: i64 = 2 * FRAMES as i64;
/// Positions within a frame.
const LENGTH: usize = 1;
const BODY: usize = 120;

/// Reads each batch by its offset. A batch that is refused is `None`.
async fn batches(shard: &ShardStore, at: TopicPartition) -> Vec<Option<Bytes>> {
    let mut batches = Vec::new();
    for offset in (0..END).step_by(2) {
        batches.push(match shard.read(at, offset, END, 1).await {
            Ok(read) => Some(read.bytes),
            Err(StoreError::Damaged { .. }) => None,
            Err(other) => panic!("{other}"),
        });
        for range in shard.damaged() {
            shard.narrow_damage(range.segment()).await;
        }
    }
    batches
}

/// Changes the segment of a stopped replica, and returns the offsets that are reported as damaged
/// after its start. Exactly those must be refused, and all others must be read as written.
fn damaged_offsets(corrupt: impl FnOnce(&mut Vec<u8>)) -> Vec<(i64, i64)> {
    simulated(async {
        let disk = SimDisk::new(1);
        let (store, shard) = open(&disk).await.unwrap();
        let mut logs = Logs::default();
        (0..).take(FRAMES).for_each(|fill| shard.append(logs.0[0].append(fill, 150)));
        shard.write_checkpoint(logs.cut(1)).await.unwrap();
        let at = logs.0[0].at();
        let written = batches(&shard, at).await;
        drop((store, shard));

        let path = segments(&disk)[0].clone();
        let mut bytes = read_file(&disk, &path).await.to_vec();
        assert_eq!(bytes.len(), FRAMES * FRAME);
        corrupt(&mut bytes);
        let file = disk.attach().open(&path, OpenMode::Write).await.unwrap();
        file.set_len(0).await.unwrap();
        file.write_at(0, vec![bytes.into()]).await.unwrap();

        let (_store, shard) = open(&disk).await.unwrap();
        let read = batches(&shard, at).await;
        let ranges: Vec<_> = shard.damaged().iter().map(|range| range.offsets).collect();
        for (offset, (read, written)) in (0..).step_by(2).zip(read.into_iter().zip(written)) {
            let is_damaged = ranges.iter().any(|(from, to)| (*from..*to).contains(&offset));
            assert_eq!(read, written.filter(|_| !is_damaged), "offset {offset} with {ranges:?}");
        }
        ranges
    })
}

#[test]
fn any_flipped_byte_costs_only_its_own_batch() {
    for (frame, offset) in [(0, 0), (3, 6), (FRAMES - 1, END - 2)] {
        for byte in frame * FRAME..(frame + 1) * FRAME {
            assert_eq!(damaged_offsets(|file| file[byte] ^= 4), [(offset, offset + 2)], "{byte}");
        }
    }
}

#[test]
fn a_zeroed_block_costs_the_batches_that_it_touches() {
    assert_eq!(damaged_offsets(|file| file[FRAME + BODY..3 * FRAME + 9].fill(0)), [(2, 8)]);
}

#[test]
fn a_lost_end_costs_the_rest_of_the_segment() {
    assert_eq!(damaged_offsets(|file| file.truncate(2 * FRAME + BODY)), [(4, END)]);
}

#[test]
fn the_batches_between_two_corrupt_bodies_can_be_read() {
    for (second, offset) in [(5, 10), (FRAMES - 1, END - 2)] {
        let corrupt = |file: &mut Vec<u8>| {
            [1, second].into_iter().for_each(|frame| file[frame * FRAME + BODY] ^= 4);
        };
        assert_eq!(damaged_offsets(corrupt), [(2, 4), (offset, offset + 2)]);
    }
}

#[test]
fn batches_that_lead_to_no_known_offset_are_not_trusted() {
    let corrupt = |file: &mut Vec<u8>| {
        [1, 4].into_iter().for_each(|frame| file[frame * FRAME + LENGTH] ^= 4);
    };
    assert_eq!(damaged_offsets(corrupt), [(2, 10)]);
}

#[test]
fn intact_frames_from_another_place_are_not_taken_for_the_next_ones() {
    for to in [FRAME, FRAME + BODY] {
        let ranges = damaged_offsets(|file| file.copy_within(5 * FRAME..7 * FRAME, to));
        assert_eq!(ranges, [(2, if to == FRAME { 6 } else { 8 })]);
    }
}
