//! Finds a member's place in the table by the hash of its name, with four bytes for each cell.
//!
//! Open addressing with linear probing. A cell has the place and the upper bits of the hash, so that a search rarely
//! has to look at a member that it does not want.

/// The bits of a cell that are the place; the others are of the hash.
const PLACE_BITS: u32 = 20;
const PLACE: u32 = (1 << PLACE_BITS) - 1;
const FREE: u32 = u32::MAX;

/// Places are below this.
pub(super) const PLACES_MAX: usize = PLACE as usize;

/// Cells by hash. Their number is a power of two, or zero, and at least a quarter is free.
#[derive(Default)]
pub(super) struct Index {
    cells: Vec<u32>,
}

impl Index {
    /// The place with this hash that satisfies `is_it`.
    pub(super) fn find(&self, hash: u32, is_it: impl Fn(usize) -> bool) -> Option<usize> {
        self.cell(hash, is_it).map(|cell| place_of(self.cells[cell]))
    }

    /// Makes room for `count` places. `hashes` are those of the existing places.
    pub(super) fn reserve(&mut self, count: usize, hashes: impl Iterator<Item = u32>) {
        let needed = (count * 4).div_ceil(3).next_power_of_two();
        if needed <= self.cells.len() {
            return;
        }
        self.cells = vec![FREE; needed];
        for (place, hash) in hashes.enumerate() {
            self.insert(hash, place);
        }
    }

    /// Adds a place, for which there is room.
    pub(super) fn insert(&mut self, hash: u32, place: usize) {
        let mut cell = self.home(hash);
        while self.cells[cell] != FREE {
            cell = self.after(cell);
        }
        self.cells[cell] = cell_of(hash, place);
    }

    /// Removes a place.
    pub(super) fn remove(&mut self, hash: u32, place: usize, hash_of: impl Fn(usize) -> u32) {
        let Some(mut gap) = self.cell(hash, |other| other == place) else { return };
        // An entry after the gap moves into it if it may. So no search ends too early.
        let mut next = self.after(gap);
        while self.cells[next] != FREE {
            let home = self.home(hash_of(place_of(self.cells[next])));
            if self.distance(home, next) >= self.distance(gap, next) {
                self.cells[gap] = self.cells[next];
                gap = next;
            }
            next = self.after(next);
        }
        self.cells[gap] = FREE;
    }

    /// Swaps the places of two existing entries, given with their hashes.
    pub(super) fn swap(&mut self, one: (u32, usize), other: (u32, usize)) {
        let cell_one = self.cell(one.0, |place| place == one.1);
        let cell_other = self.cell(other.0, |place| place == other.1);
        if let (Some(cell_one), Some(cell_other)) = (cell_one, cell_other) {
            self.cells[cell_one] = cell_of(one.0, other.1);
            self.cells[cell_other] = cell_of(other.0, one.1);
        }
    }

    fn cell(&self, hash: u32, is_it: impl Fn(usize) -> bool) -> Option<usize> {
        if self.cells.is_empty() {
            return None;
        }
        let mut cell = self.home(hash);
        loop {
            let found = self.cells[cell];
            if found == FREE {
                return None;
            }
            if found >> PLACE_BITS == hash >> PLACE_BITS && is_it(place_of(found)) {
                return Some(cell);
            }
            cell = self.after(cell);
        }
    }

    fn home(&self, hash: u32) -> usize {
        hash as usize & (self.cells.len() - 1)
    }

    fn after(&self, cell: usize) -> usize {
        (cell + 1) & (self.cells.len() - 1)
    }

    /// How far it is from one cell on to the other.
    fn distance(&self, from: usize, to: usize) -> usize {
        to.wrapping_sub(from) & (self.cells.len() - 1)
    }
}

fn place_of(cell: u32) -> usize {
    (cell & PLACE) as usize
}

fn cell_of(hash: u32, place: usize) -> u32 {
    // The table has fewer than PLACES_MAX members.
    hash & !PLACE | (place as u32 & PLACE)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Few different hashes, so that many collide.
    fn hash_of(place: usize) -> u32 {
        (place as u32 % 5).wrapping_mul(0x9e37_79b9)
    }

    proptest! {
        #[test]
        fn finds_what_is_there_and_nothing_else(steps in prop::collection::vec((0_usize..24, any::<bool>()), 0..200)) {
            let mut index = Index::default();
            index.reserve(24, std::iter::empty());
            let mut there = [false; 24];
            for (place, is_added) in steps {
                match (is_added, there[place]) {
                    (true, false) => index.insert(hash_of(place), place),
                    (false, true) => index.remove(hash_of(place), place, hash_of),
                    _ => continue,
                }
                there[place] = is_added;
                for (place, &is_there) in there.iter().enumerate() {
                    let found = index.find(hash_of(place), |other| other == place);
                    prop_assert_eq!(found, is_there.then_some(place));
                }
            }
        }
    }

    #[test]
    fn places_can_be_exchanged() {
        let mut index = Index::default();
        index.reserve(2, std::iter::empty());
        index.insert(1, 0);
        index.insert(2, 1);
        index.swap((1, 0), (2, 1));
        assert_eq!(index.find(1, |_| true), Some(1));
        assert_eq!(index.find(2, |_| true), Some(0));
    }
}
