//! Starting a member: files, sockets, then tasks.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use quorate_base::Host;
use quorate_base::network::{Datagrams, Listener};
use quorate_base::throttle::LogThrottle;
use tokio::sync::{Notify, Semaphore, broadcast, watch};
use tokio::time::Instant;

use super::capacity::Capacity;
use super::driver::Driver;
use super::keys::Keys;
use super::metrics::Metrics;
use super::owner::Owner;
use super::pings::Pinged;
use super::saving;
use super::settings::{Settings, StartError};
use super::shared::{Shared, WARNING_INTERVAL};
use super::totals;
use super::verdict::Verdict;
use crate::pool::{Candidate, Identity, Pool, SavedState};

/// How many events are buffered per subscriber. Beyond that, the oldest are lost and counted.
const EVENTS_WAITING_MAX: usize = 1_024;

/// How many incoming queries the owner may work on at a time. More are not answered.
const ANSWERING_MAX: usize = 64;

/// How many times to look for a port that is free for datagrams and streams.
const PORTS_TRIED_MAX: usize = 16;

pub(super) fn start(host: &Host, settings: Settings, owner: Arc<dyn Owner>) -> Result<Arc<Shared>, StartError> {
    let keys = Keys::load(host, &settings)?;
    let verdict = Verdict::load(host, &settings);
    let saved = settings.directory.as_ref().map_or_else(SavedState::default, |directory| saving::load(host, directory));
    let (socket, listener, bound) = listen(host, settings.bind)?;
    let address = advertised(bound, settings.advertise)?;
    let name = settings.name.clone().into();
    let me = Identity { name, address, tags: settings.tags.clone() };
    let judge = owner.clone();
    let started = Instant::now();
    let admit = Box::new(move |candidate: Candidate<'_>| judge.admit(candidate));
    let pool = Pool::new(settings.config.clone(), me, admit, saved, host.random.number(), started.elapsed())?;

    let (changes, seen) = watch::channel(0);
    let events = broadcast::Sender::new(EVENTS_WAITING_MAX);
    let shared = Arc::new(Shared {
        host: host.clone(),
        owner,
        name: pool.name().clone(),
        address,
        bound,
        options: settings.options,
        metrics: Metrics::new(&settings.metrics),
        started,
        pool: Mutex::new(pool),
        keys,
        verdict,
        used: Notify::new(),
        unsaved: Notify::new(),
        is_stopped: watch::Sender::new(false),
        changes: seen,
        events: events.downgrade(),
        watchers: Mutex::default(),
        askers: Mutex::default(),
        pinged: Pinged::default(),
        answering: Arc::new(Semaphore::new(ANSWERING_MAX)),
        capacity: Capacity::new(),
        warnings: LogThrottle::new(WARNING_INTERVAL),
    });
    totals::publish(&settings.metrics, Arc::downgrade(&shared));
    let driver = Driver { shared: shared.clone(), socket, changes, events };
    host.spawn(driver.run(shared.is_stopped.subscribe()));
    shared.spawn(shared.clone().accept(listener));
    if let Some(directory) = settings.directory {
        host.spawn(saving::keep(shared.clone(), directory, shared.is_stopped.subscribe()));
    }
    Ok(shared)
}

type Sockets = (Box<dyn Datagrams>, Box<dyn Listener>, SocketAddr);

/// Opens both sockets at the same port.
fn listen(host: &Host, bind: SocketAddr) -> Result<Sockets, StartError> {
    let mut tries = if bind.port() == 0 { PORTS_TRIED_MAX } else { 1 };
    loop {
        tries -= 1;
        let opened = host.network.listen(bind).and_then(|listener| {
            let bound = listener.local_address()?;
            Ok((host.network.bind(bound)?, listener, bound))
        });
        match opened {
            Ok(sockets) => return Ok(sockets),
            Err(error) if tries == 0 => return Err(StartError::Listen { address: bind, error }),
            // The free port was free for streams alone.
            Err(_) => {}
        }
    }
}

/// Where the others reach this member.
fn advertised(bound: SocketAddr, advertise: Option<SocketAddr>) -> Result<SocketAddr, StartError> {
    let mut address = advertise.unwrap_or(bound);
    if address.port() == 0 {
        address.set_port(bound.port());
    }
    if address.ip().is_unspecified() { Err(StartError::NoAddress(address)) } else { Ok(address) }
}
