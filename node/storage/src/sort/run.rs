//! A run of items in memory: their bytes in one buffer, and an index that is sorted.

/// Room beyond the limit, for the items that arrive before the caller sees that a run is full.
const SLACK: usize = 4 << 20;

/// The position of an item. Most comparisons need only its first bytes.
#[derive(Debug, Clone, Copy)]
struct Slot {
    prefix: u64,
    start: u32,
    end: u32,
}

#[derive(Debug, Default)]
pub(super) struct MemoryRun {
    bytes: Vec<u8>,
    slots: Vec<Slot>,
}

/// Returns the first eight bytes as a number that orders like them.
pub(super) fn prefix(item: &[u8]) -> u64 {
    let padded = || std::array::from_fn(|at| item.get(at).copied().unwrap_or(0));
    u64::from_be_bytes(item.first_chunk().copied().unwrap_or_else(padded))
}

impl Slot {
    fn of(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.start as usize..self.end as usize]
    }
}

impl MemoryRun {
    pub(super) fn push(&mut self, parts: &[&[u8]], memory: usize) {
        if self.slots.is_empty() {
            // Growing would copy. Pages that are never touched cost nothing.
            let most = memory + SLACK.min(memory);
            self.bytes.reserve_exact(most);
            self.slots.reserve_exact(most / size_of::<Slot>());
        }
        let start = self.bytes.len();
        parts.iter().for_each(|part| self.bytes.extend_from_slice(part));
        let narrow = |position| u32::try_from(position).unwrap_or(u32::MAX);
        let prefix = prefix(&self.bytes[start..]);
        self.slots.push(Slot { prefix, start: narrow(start), end: narrow(self.bytes.len()) });
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes.len() + self.slots.len() * size_of::<Slot>()
    }

    pub(super) fn sorted(mut self) -> Self {
        let bytes = &self.bytes;
        self.slots.sort_unstable_by(|one, other| {
            one.prefix.cmp(&other.prefix).then_with(|| one.of(bytes).cmp(other.of(bytes)))
        });
        self
    }

    pub(super) fn get(&self, number: usize) -> Option<&[u8]> {
        self.slots.get(number).map(|slot| slot.of(&self.bytes))
    }
}
