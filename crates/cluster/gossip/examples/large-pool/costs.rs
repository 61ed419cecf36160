//! Times the work of one real [`Pool`] with a large table.

use std::hint::black_box;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use quorate_base::metrics::Registry;
use quorate_base::{Account, SplitMix64};
use quorate_gossip::keyring::Keyring;
use quorate_gossip::pool::{Config, Identity, Pool, SavedState, VERSIONS};
use quorate_gossip::wire::message::{Alive, Condition, Exchange, Message, NodeState};
use quorate_gossip::wire::serf::{Tags, encode_tags};
use quorate_gossip::wire::stream::{self, Frame, Turn};
use quorate_gossip::wire::{Nonce, Options};
use tokio::time::Instant;

use crate::simulated::world::{address, name};

const NOW: Duration = Duration::ZERO;

/// How often each step is timed. Other processes disturb some of the runs.
const RUNS: usize = 10;

pub(crate) fn measure(members: usize) {
    let nodes = (0..members).map(|host| NodeState { node: alive(host, 1), condition: Condition::Alive }).collect();
    let all = Exchange { is_join: true, nodes, user_state: Bytes::new() };
    let mut pool = time("join", || joined(&all));
    let mut news =
        (2..).map(|incarnation| Message::Alive(alive(1, incarnation))).take(RUNS).collect::<Vec<_>>().into_iter();
    time("hear an alive message", || pool.receive(NOW, address(1), news.next().as_slice()));
    time("list the members", || pool.members().cloned().collect::<Vec<_>>());
    time("choose the members to save", || pool.saved_state());

    let frame = time("build an exchange", || Frame::Exchange(pool.exchange(false)));
    let keyring = Keyring::default();
    let options = Options::default();
    let bytes = time("encode it", || stream::seal(&frame, Turn::Answer, Nonce::default(), &keyring, &options).unwrap());
    let account = Account::new(8 * stream::BYTES_MAX, &Registry::default());
    let opened = time("decode it", || {
        let mut charge = account.open(None);
        let sealed = stream::receive(&mut &bytes[..], Turn::Answer, &keyring, &options, &mut charge).now_or_never();
        sealed.unwrap().unwrap().open(&keyring, &options).unwrap()
    });
    let Frame::Exchange(exchange) = opened else { unreachable!("an exchange was sealed") };
    time("merge it", || pool.merge(NOW, &exchange).unwrap());
    assert_eq!((exchange.nodes.len(), pool.counters().refused), (members, 0));
    println!("it has {} bytes", bytes.len());
}

/// Prints the time of the fastest run.
fn time<T>(what: &str, mut work: impl FnMut() -> T) -> T {
    let runs = (0..RUNS).map(|_| {
        let started = Instant::now();
        let result = black_box(work());
        (started.elapsed(), result)
    });
    let (fastest, result) = runs.min_by_key(|(elapsed, _)| *elapsed).unwrap();
    println!("{what}: {fastest:.1?}");
    result
}

fn joined(all: &Exchange) -> Pool {
    let me = Identity { name: name(0).into(), address: address(0), tags: tags(0) };
    let mut pool = Pool::new(Config::default(), me, Box::new(|_| Ok(())), SavedState::default(), 1, NOW).unwrap();
    pool.join(NOW, all).unwrap();
    while pool.next_effect().is_some() {}
    pool
}

fn alive(host: usize, incarnation: u32) -> Alive {
    Alive {
        incarnation,
        node: name(host).into(),
        address: address(host),
        meta: encode_tags(&tags(host)),
        versions: VERSIONS,
    }
}

/// About 200 bytes, of which only the id differs between members.
fn tags(host: usize) -> Tags {
    let mut random = SplitMix64::new(host as u64);
    let mut tags: Tags = (0..10).map(|number| (format!("tag-{number}"), format!("value-{number}"))).collect();
    tags.insert("id".into(), format!("{:016x}{:016x}", random.number(), random.number()));
    tags.insert("cluster".into(), "the-only-cluster".into());
    tags
}
