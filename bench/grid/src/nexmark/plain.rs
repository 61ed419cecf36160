//! The queries as their definitions read, over all events at once. They share no code with the other ways.

use std::collections::HashMap;

use quorate_grid::time::Time;

use super::events::Event;
use super::{Row, SIZE, STEP};

fn end_of_window(time: Time) -> Time {
    time / SIZE * SIZE + SIZE
}

/// The rows that have the greatest number at this position among those of their window.
fn greatest(mut rows: Vec<Row>, position: usize) -> Vec<Row> {
    let mut maxima = HashMap::new();
    for (end, numbers) in &rows {
        let maximum = maxima.entry(*end).or_insert(0);
        *maximum = numbers[position].max(*maximum);
    }
    rows.retain(|(end, numbers)| numbers[position] == maxima[end]);
    rows
}

pub fn hot_items(events: &'static [Event]) -> Vec<Row> {
    let mut counts = HashMap::new();
    for bid in events.iter().filter_map(|event| event.bid()) {
        for steps in 1..=SIZE / STEP {
            *counts.entry(((bid.time / STEP + steps) * STEP, bid.auction)).or_insert(0) += 1;
        }
    }
    greatest(counts.into_iter().map(|((end, auction), count)| (end, [auction, count, 0])).collect(), 1)
}

pub fn highest_bids(events: &'static [Event]) -> Vec<Row> {
    let bids = events.iter().filter_map(|event| event.bid());
    greatest(bids.map(|bid| (end_of_window(bid.time), [bid.auction, bid.bidder, bid.price])).collect(), 2)
}

pub fn new_sellers(events: &'static [Event]) -> Vec<Row> {
    let names = HashMap::<_, _>::from_iter(events.iter().filter_map(|event| match event {
        Event::Person(person) => Some(((end_of_window(person.time), person.id), person.name)),
        _ => None,
    }));
    let row = |event: &Event| {
        let Event::Auction(auction) = event else { return None };
        let end = end_of_window(auction.time);
        Some((end, [auction.seller, *names.get(&(end, auction.seller))?, auction.reserve]))
    };
    events.iter().filter_map(row).collect()
}
