//! Maps a group name to its slot. The mapping must never change, because shards are assigned slots,
//! not names (S16). The catalog maps slots to shards.

/// Slots of a cluster.
pub const GROUP_SLOTS: u16 = 4_096;

const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x0000_0100_0000_01b3;

/// The slot of a group: FNV-1a, 64 bits, over the name's UTF-8 bytes, modulo 4,096.
#[must_use]
pub fn group_slot(group: &str) -> u16 {
    let hash = group
        .bytes()
        .fold(FNV_OFFSET_BASIS, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME));
    u16::try_from(hash % u64::from(GROUP_SLOTS)).unwrap_or_default()
}

/// Permutes the slots. Names that differ in their last character have slots at multiples of 435
/// from each other. That is 3 × 5 × 29, so without this they all get one of three or five nodes.
/// It must never change either.
pub(crate) fn scattered(slot: u16) -> u16 {
    let fold = |bits: u16| bits ^ (bits >> 6);
    let times = |bits: u16, odd: u16| bits.wrapping_mul(odd) % GROUP_SLOTS;
    fold(times(fold(times(fold(slot), 0x9e3)), 0x6a9))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_those_of_fnv_1a() {
        // Published vectors: "" → cbf29ce484222325, "a" → af63dc4c8601ec8c, "foobar" →
        // 85944171f73967e8.
        assert_eq!(group_slot(""), 0x325);
        assert_eq!(group_slot("a"), 0xc8c);
        assert_eq!(group_slot("foobar"), 0x7e8);
    }

    #[test]
    fn scattering_is_a_permutation_that_never_changes() {
        let mut all: Vec<u16> = (0..GROUP_SLOTS).map(scattered).collect();
        assert_eq!([all[1], all[4], all[0x325], all[4_095]], [2_637, 2_895, 2_712, 2_636]);
        all.sort_unstable();
        assert!(all.into_iter().eq(0..GROUP_SLOTS));
    }
}
