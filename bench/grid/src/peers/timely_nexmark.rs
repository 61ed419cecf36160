//! [Nexmark](crate::nexmark) on timely, with one worker on the caller's thread.
//!
//! timely has no windows, so each query is one operator that is written for it: a table for each pane of time, which is
//! read when the frontier has passed it. Its time moves once for each list.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

use quorate_grid::time::Time;
use timely::container::CapacityContainerBuilder;
use timely::dataflow::InputHandle;
use timely::dataflow::channels::pact::Pipeline;
use timely::dataflow::operators::generic::Operator;
use timely::dataflow::operators::vec::Map;
use timely::dataflow::operators::{Inspect, Probe};

use crate::measure::LIST_LEN;
use crate::nexmark::events::{Auction, Bid, DISORDER, Event, Person};
use crate::nexmark::{Best, Row, SIZE, STEP};

/// Runs a query on the events that `pick` returns. `add` puts one into the state, and `close` takes out the rows of the
/// windows that end up to a time.
fn run<T: Clone + 'static, S: Default + 'static>(
    events: &'static [Event],
    pick: impl Fn(Event) -> Option<T> + Send + Sync + 'static,
    add: impl Fn(&mut S, T) + Send + Sync + 'static,
    close: impl Fn(&mut S, Time) -> Vec<Row> + Send + Sync + 'static,
) -> Vec<Row> {
    timely::execute_directly(move |worker| {
        let (mut input, rows) = (InputHandle::new(), Rc::new(RefCell::new(Vec::new())));
        let probe = timely::dataflow::ProbeHandle::new();
        worker.dataflow::<u64, _, _>(|scope| {
            let (picked, rows) = (input.to_stream(scope).container::<Vec<Event>>().flat_map(pick), rows.clone());
            let query =
                picked.unary_frontier::<CapacityContainerBuilder<Vec<Row>>, _, _, _>(Pipeline, "query", |first, _| {
                    let (mut capability, mut state) = (Some(first), S::default());
                    move |(input, frontier), output| {
                        input.for_each(|_, events| events.drain(..).for_each(|event| add(&mut state, event)));
                        let Some(held) = &mut capability else { return };
                        let time = frontier.frontier().first().copied();
                        let closed = close(&mut state, time.map_or(Time::MAX, |time| time as Time));
                        output.session(&*held).give_iterator(closed.into_iter());
                        match time {
                            Some(time) => held.downgrade(&time),
                            None => capability = None,
                        }
                    }
                });
            query.inspect(move |row: &Row| rows.borrow_mut().push(*row)).probe_with(&probe);
        });
        for list in events.chunks(LIST_LEN) {
            input.send_batch(&mut list.to_vec());
            let time = (list[list.len() - 1].time() - DISORDER) as u64;
            input.advance_to(time.max(*input.time()));
            worker.step_while(|| probe.less_than(input.time()));
        }
        input.close();
        worker.step_while(|| !probe.done());
        rows.take()
    })
}

fn end_of(time: Time, size: Time) -> Time {
    time / size * size + size
}

/// Takes out the panes that end up to this time.
fn closed<V>(panes: &mut BTreeMap<Time, V>, time: Time) -> impl Iterator<Item = (Time, V)> {
    panes.extract_if(..=time, |_, _| true)
}

/// The counts by auction in each open pane, in each closed one that the last window has had, and in that window.
#[derive(Default)]
struct Counts {
    open: BTreeMap<Time, HashMap<u64, u64>>,
    recent: BTreeMap<Time, HashMap<u64, u64>>,
    window: HashMap<u64, u64>,
    end: Time,
}

impl Counts {
    /// Slides the window up to this time, by adding the pane that enters and subtracting the one that leaves.
    fn close(&mut self, time: Time) -> Vec<Row> {
        let mut rows = Vec::new();
        loop {
            let next = if self.window.is_empty() { self.open.keys().next().copied() } else { Some(self.end + STEP) };
            let Some(end) = next.filter(|end| *end <= time) else { return rows };
            let pane = self.open.remove(&end).unwrap_or_default();
            pane.iter().for_each(|(auction, count)| *self.window.entry(*auction).or_default() += count);
            self.recent.insert(end, pane);
            for (auction, count) in closed(&mut self.recent, end - SIZE).flat_map(|(_, pane)| pane) {
                *self.window.entry(auction).or_default() -= count;
            }
            self.window.retain(|_, count| *count > 0);
            let most = self.window.values().max();
            let hottest = self.window.iter().filter(|(_, count)| Some(*count) == most);
            rows.extend(hottest.map(|(auction, count)| (end, [*auction, *count, 0])));
            self.end = end;
        }
    }
}

pub fn hot_items(events: &'static [Event]) -> Vec<Row> {
    let add = |counts: &mut Counts, (auction, time)| {
        *counts.open.entry(end_of(time, STEP)).or_default().entry(auction).or_default() += 1;
    };
    run(events, |event| event.bid().map(|bid| (bid.auction, bid.time)), add, Counts::close)
}

pub fn highest_bids(events: &'static [Event]) -> Vec<Row> {
    type Panes = BTreeMap<Time, Best<(u64, u64)>>;
    let add = |panes: &mut Panes, bid: Bid| {
        let (end, best) = (end_of(bid.time, SIZE), Best::new(bid.price, (bid.auction, bid.bidder)));
        match panes.get_mut(&end) {
            Some(pane) => pane.merge(best),
            None => drop(panes.insert(end, best)),
        }
    };
    let rows = |(end, best): (Time, Best<(u64, u64)>)| {
        best.into_items().map(move |(price, (auction, bidder))| (end, [auction, bidder, price]))
    };
    run(events, Event::bid, add, move |panes, time| closed(panes, time).flat_map(rows).collect())
}

pub fn new_sellers(events: &'static [Event]) -> Vec<Row> {
    type Pane = (HashMap<u64, Person>, Vec<Auction>);
    let add = |panes: &mut BTreeMap<Time, Pane>, event: Event| {
        let (people, auctions) = panes.entry(end_of(event.time(), SIZE)).or_default();
        match event {
            Event::Person(person) => drop(people.insert(person.id, person)),
            Event::Auction(auction) => auctions.push(auction),
            Event::Bid(_) => {}
        }
    };
    let rows = |(end, (people, auctions)): (Time, Pane)| {
        let row =
            move |auction: Auction| Some((end, [auction.seller, people.get(&auction.seller)?.name, auction.reserve]));
        auctions.into_iter().filter_map(row)
    };
    let pick = |event: Event| event.bid().is_none().then_some(event);
    run(events, pick, add, move |panes, time| closed(panes, time).flat_map(rows).collect())
}
