//! A table that numbers its entries, and is fastest when they leave in about the order in which they came.

use std::collections::{BTreeMap, VecDeque};

/// How many numbers the ring spans. An entry that stays longer moves to the map, so gaps take bounded room.
const RECENT_MAX: usize = 4_096;

pub(super) struct Numbered<T> {
    /// The entries from the number `first` on, with gaps for those that have left.
    recent: VecDeque<Option<T>>,
    first: u64,
    older: BTreeMap<u64, T>,
    len: usize,
}

impl<T> Default for Numbered<T> {
    fn default() -> Self {
        Self { recent: VecDeque::new(), first: 1, older: BTreeMap::new(), len: 0 }
    }
}

impl<T> Numbered<T> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns the entry's number. They count up from 1.
    #[inline]
    pub(super) fn push(&mut self, entry: T) -> u64 {
        while self.recent.pop_front_if(|entry| entry.is_none()).is_some() {
            self.first += 1;
        }
        if self.recent.len() == RECENT_MAX {
            self.move_oldest_to_map();
        }
        self.len += 1;
        self.recent.push_back(Some(entry));
        self.first + self.recent.len() as u64 - 1
    }

    #[cold]
    fn move_oldest_to_map(&mut self) {
        self.older.extend(self.recent.pop_front().flatten().map(|old| (self.first, old)));
        self.first += 1;
    }

    pub(super) fn get_mut(&mut self, number: u64) -> Option<&mut T> {
        match number.checked_sub(self.first) {
            Some(offset) => self.recent.get_mut(offset.try_into().ok()?)?.as_mut(),
            None => self.older.get_mut(&number),
        }
    }

    #[inline]
    pub(super) fn remove(&mut self, number: u64) -> Option<T> {
        let entry = match number.checked_sub(self.first) {
            Some(offset) => self.recent.get_mut(offset.try_into().ok()?)?.take(),
            None => self.older.remove(&number),
        };
        entry.inspect(|_| self.len -= 1)
    }

    pub(super) fn remove_oldest(&mut self) -> Option<T> {
        let (number, _) = self.iter().next()?;
        self.remove(number)
    }

    pub(super) fn remove_if(&mut self, is_wanted: impl Fn(u64, &T) -> bool) -> Vec<T> {
        let numbers: Vec<_> = self.iter().filter_map(|(number, it)| is_wanted(number, it).then_some(number)).collect();
        numbers.into_iter().filter_map(|number| self.remove(number)).collect()
    }

    /// Oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &T)> {
        let recent = (self.first..).zip(&self.recent).filter_map(|(number, entry)| Some((number, entry.as_ref()?)));
        self.older.iter().map(|(number, entry)| (*number, entry)).chain(recent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_behaves_like_a_map() {
        let mut table = Numbered::default();
        let mut map = BTreeMap::new();
        let mut random = fastrand::Rng::with_seed(1);
        for number in 1..4 * RECENT_MAX as u64 {
            assert_eq!(table.push(number), number);
            map.insert(number, number);
            let other = random.u64(..number + 3);
            assert_eq!(table.get_mut(other), map.get_mut(&other));
            assert_eq!((table.remove(other), table.len()), (map.remove(&other), map.len()));
        }
        assert!(!table.older.is_empty() && table.recent.len() <= RECENT_MAX);
        assert_eq!(table.remove_oldest(), map.pop_first().map(|(_, entry)| entry));
        assert_eq!(table.remove_if(|_, _| true), Vec::from_iter(map.into_values()));
    }
}
