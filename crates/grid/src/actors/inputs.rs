//! The calls that an actor has yet to answer, kept to name the one that panics.

use std::collections::VecDeque;

use crate::engine::Machine;
use crate::signals::{Column, Signals, each_contact};

/// How much of a value an error quotes. Hosts quote as much.
const QUOTE_CHARS_MAX: usize = 1_000;

pub(super) struct Inputs {
    batches: VecDeque<Batch>,
    /// By contact, how many signals have arrived, and whether their values are copied.
    arrived: Vec<usize>,
    is_copied: Vec<bool>,
}

struct Batch {
    unanswered: usize,
    order: Vec<(u32, usize)>,
    copies: Vec<(u32, Box<dyn Column>)>,
}

impl Inputs {
    pub(super) fn new(is_copied: Vec<bool>) -> Self {
        Self { batches: VecDeque::new(), arrived: vec![0; is_copied.len()], is_copied }
    }

    pub(super) fn push(&mut self, signals: &Signals) {
        signals.order.iter().for_each(|(contact, count)| self.arrived[*contact as usize] += count);
        let copied = signals.columns.iter().filter(|(contact, _)| self.is_copied[*contact as usize]);
        let copies = copied.map(|(contact, column)| (*contact, column.duplicate())).collect();
        self.batches.push_back(Batch { unanswered: signals.len(), order: signals.order.clone(), copies });
    }

    /// Drops the oldest call. Returns whether it was the last of its batch.
    pub(super) fn answer(&mut self) -> bool {
        self.batches[0].unanswered -= 1;
        self.batches.pop_front_if(|batch| batch.unanswered == 0).is_some()
    }

    /// Names the unanswered call at this position: by its value if there is a copy, and otherwise by its number.
    pub(super) fn name(&self, machine: &Machine, position: usize) -> Option<String> {
        let order = self.batches.iter().flat_map(|batch| &batch.order);
        let contacts = Vec::from_iter(each_contact(order.copied()));
        let unanswered: usize = self.batches.iter().map(|batch| batch.unanswered).sum();
        let (contact, later) = contacts.get(contacts.len() - unanswered + position..)?.split_first()?;
        let later = later.iter().filter(|it| *it == contact).count();

        let copies = self.batches.iter().flat_map(|batch| &batch.copies).filter(|it| it.0 == *contact);
        let mut values = copies.flat_map(|(_, column)| (0..column.count()).map(|it| column.show(it)));
        let path = &machine.system().schema().contacts[*contact as usize].path;
        Some(match values.nth_back(later) {
            Some(value) => {
                format!("{path} = {}", String::from_iter(format!("{value:?}").chars().take(QUOTE_CHARS_MAX)))
            }
            None => {
                let number = self.arrived[*contact as usize] - later;
                format!("number {number} on {path} (`Actors::quote_signals` shows its value)")
            }
        })
    }
}
