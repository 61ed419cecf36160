//! The [keyed count](crate::keyed) on timely, with one worker in each of two processes.

use std::cell::Cell;
use std::collections::HashMap;
use std::net::TcpListener;
use std::process::{Child, Command};
use std::rc::Rc;
use std::sync::{Mutex, mpsc};

use timely::communication::WorkerGuards;
use timely::dataflow::operators::vec::Map;
use timely::dataflow::operators::{Exchange, Inspect, Probe};
use timely::dataflow::{InputHandle, ProbeHandle};
use timely::{CommunicationConfig, Config, WorkerConfig};

use crate::keyed::{count, lists};

/// The first argument of the second process.
pub const CHILD: &str = "timely-child";

/// How many lists may be under way.
const WINDOW: u64 = 8;

/// Asks for a round, and takes its sum.
type Request = mpsc::Sender<u64>;

pub struct Pair {
    /// The worker ends when the sender is dropped.
    worker: Option<(mpsc::Sender<Request>, WorkerGuards<()>)>,
    child: Child,
}

impl Pair {
    pub fn start() -> Self {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let addresses = listeners.map(|it| it.local_addr().unwrap().to_string());
        let child = Command::new(std::env::current_exe().unwrap()).arg(CHILD).args(&addresses).spawn().unwrap();
        let (sender, requests) = mpsc::channel();
        Self { worker: Some((sender, work(0, &addresses, requests))), child }
    }

    pub fn round(&mut self) -> u64 {
        let (request, sum) = mpsc::channel();
        self.worker.as_ref().unwrap().0.send(request).unwrap();
        sum.recv().unwrap()
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        self.worker = None;
        self.child.wait().unwrap();
    }
}

/// The second process has no inputs of its own.
pub fn serve(addresses: &[String]) {
    let (_, requests) = mpsc::channel();
    drop(work(1, addresses, requests));
}

fn work(process: usize, addresses: &[String], requests: mpsc::Receiver<Request>) -> WorkerGuards<()> {
    let (addresses, requests) = (addresses.to_vec(), Mutex::new(requests));
    let communication = CommunicationConfig::Cluster { threads: 1, process, addresses, report: false, zerocopy: false };
    let guards = timely::execute(Config { communication, worker: WorkerConfig::default() }, move |worker| {
        let (mut input, probe, sum) = (InputHandle::new(), ProbeHandle::new(), Rc::new(Cell::new(0)));
        worker.dataflow::<u64, _, _>(|scope| {
            let (mut counts, sum) = (HashMap::new(), sum.clone());
            let keys = input.to_stream(scope).container::<Vec<u64>>().exchange(|key| *key);
            let counted = keys.map(move |key| count(&mut counts, key)).exchange(|_| 0);
            counted.inspect(move |count: &u64| sum.set(sum.get() + count)).probe_with(&probe);
        });
        let mut time = 0_u64;
        for request in requests.lock().unwrap().iter() {
            for mut list in lists() {
                input.send_batch(&mut list);
                time += 1;
                input.advance_to(time);
                worker.step();
                worker.step_or_park_while(None, || probe.less_than(&time.saturating_sub(WINDOW)));
            }
            worker.step_or_park_while(None, || probe.less_than(&time));
            request.send(sum.take()).unwrap();
        }
    });
    guards.unwrap()
}
