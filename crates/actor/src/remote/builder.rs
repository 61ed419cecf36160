//! Setting a node up and starting it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, RwLock};
use std::{fmt, io};

use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};

use super::causes::CAUSES;
use super::endpoint::{self, NODE_BYTES_MAX};
use super::name::{ANY_INCARNATION, Name};
use super::network::{Listener, Network, Pending, Tcp};
use super::protocol::Protocol;
use super::registry::{Registry, RegistryError};
use super::services::Service;
use super::settings::Settings;
use super::spawn::{self, Kind, SPAWNER};
use super::waits::{self, WAITS};
use super::watches::Watches;
use super::{Node, Remote, Tables};
use crate::{Actor, Props, System};

type Register = fn(&mut Registry) -> Result<(), RegistryError>;

/// The settings of a [`Remote`]. Nothing happens until [`start`](Self::start).
#[must_use]
pub struct Builder {
    system: System,
    runtime: Option<Handle>,
    listen: String,
    advertise: Option<String>,
    network: Arc<dyn Network>,
    settings: Settings,
    registry: Registry,
    protocols: Vec<Register>,
    kinds: Vec<(Name, Kind)>,
    #[cfg(feature = "tls")]
    tls: Option<super::tls::Tls>,
}

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The address can't be listened at.
    #[error("can't listen at {0}: {1}")]
    Listen(String, #[source] io::Error),
    /// Other nodes could not dial this address.
    #[error("other nodes can't dial {0}; advertise the host:port at which they reach this node")]
    Advertise(String),
    /// The [`Settings`] break this rule.
    #[error("bad settings: {0}")]
    Settings(&'static str),
    /// Two kinds have this name.
    #[error("two kinds are named {0}")]
    KindTwice(Name),
    /// The protocols don't fit together.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

impl Remote {
    /// Starts the settings of a node for the actors of `system`.
    pub fn builder(system: &System) -> Builder {
        Builder {
            system: system.clone(),
            runtime: None,
            listen: "127.0.0.1:0".into(),
            advertise: None,
            network: Arc::new(Tcp),
            settings: Settings::default(),
            registry: Registry::new(),
            protocols: Vec::new(),
            kinds: Vec::new(),
            #[cfg(feature = "tls")]
            tls: None,
        }
    }
}

impl Builder {
    /// Listens at this `host:port`. The default is a free port on loopback.
    ///
    /// Without TLS, whoever can connect can send to, watch and stop every actor that it can name.
    pub fn listen(self, address: impl Into<String>) -> Self {
        Self { listen: address.into(), ..self }
    }

    /// The `host:port` that other nodes dial. It is this node's name. The default is the address at which it listens,
    /// which does not do for `0.0.0.0` or behind NAT. Port 0 stands for the port at which it listens.
    pub fn advertise(self, address: impl Into<String>) -> Self {
        Self { advertise: Some(address.into()), ..self }
    }

    /// Lets other nodes reach every actor whose message type is `M`. A node that only sends `M` does not need it.
    pub fn protocol<M: Protocol>(mut self) -> Self {
        self.protocols.push(Registry::protocol::<M>);
        self
    }

    /// Lets other nodes [spawn](Remote::spawn) actors from these props, and registers their protocol.
    pub fn kind<A: Actor<Message: Protocol>>(mut self, name: impl Into<Name>, props: Props<A>) -> Self {
        let name = name.into();
        self.kinds.push((name.clone(), spawn::kind(name, props)));
        self.protocol::<A::Message>()
    }

    /// Starts from this registry, for its aliases and upgrades. The protocols and kinds are added to it.
    pub fn registry(self, registry: Registry) -> Self {
        Self { registry, ..self }
    }

    /// Changes times and sizes.
    pub fn settings(self, settings: Settings) -> Self {
        Self { settings, ..self }
    }

    /// Runs the connections, and a cluster's heartbeats and lease, on this runtime and not on that of the actors.
    ///
    /// Use it if handlers can keep all threads busy for a second. The others would take the silent node for dead. One
    /// thread is enough. The price is a switch of threads for each batch of messages.
    ///
    /// ```
    /// # use quorate_actor::{System, remote::Remote};
    /// use tokio::runtime::Builder;
    ///
    /// let network = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    /// let actors = Builder::new_multi_thread().enable_all().build()?;
    /// actors.block_on(async {
    ///     let remote = Remote::builder(&System::new()).runtime(network.handle().clone()).start().await?;
    ///     // ...
    /// #   remote.shutdown().await; Ok::<_, Box<dyn std::error::Error>>(())
    /// })?;
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    pub fn runtime(self, runtime: Handle) -> Self {
        Self { runtime: Some(runtime), ..self }
    }

    /// Uses this network in place of TCP.
    pub fn network(self, network: impl Network) -> Self {
        Self { network: Arc::new(network), ..self }
    }

    /// Uses TLS on all connections, and refuses nodes without a good certificate.
    #[cfg(feature = "tls")]
    pub fn tls(self, tls: super::tls::Tls) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// Checks the settings, and listens.
    pub async fn start(mut self) -> Result<Remote, StartError> {
        self.settings.check().map_err(StartError::Settings)?;
        self.protocols.iter().try_for_each(|register| register(&mut self.registry))?;
        let mut kinds = BTreeMap::new();
        for (name, kind) in self.kinds {
            if kinds.insert(name.clone(), kind).is_some() {
                return Err(StartError::KindTwice(name));
            }
        }
        let listener = bind(self.runtime.as_ref(), self.network.listen(&self.listen)).await;
        let listener = listener.map_err(|it| StartError::Listen(self.listen, it))?;
        let remote = Remote(Arc::new(Node {
            name: node_name(listener.address(), self.advertise)?,
            incarnation: self.system.random().max(ANY_INCARNATION + 1),
            watches: Mutex::new(Watches::new(self.system.random())),
            has_upgrades: self.registry.has_upgrades(),
            tables: RwLock::new(Tables { registry: self.registry, services: BTreeMap::new(), virtual_actors: None }),
            spawn_permits: Arc::new(Semaphore::new(self.settings.spawned_actors_max.min(Semaphore::MAX_PERMITS))),
            system: self.system,
            runtime: self.runtime,
            settings: self.settings,
            network: self.network,
            #[cfg(feature = "tls")]
            tls: self.tls,
            kinds,
            tasks: watch::Sender::new(false),
            endpoints: Default::default(),
            second_wire: Default::default(),
            asks: Default::default(),
            backlogs: Default::default(),
            searches: waits::Searches::new(),
            cause_queries: waits::throttle(),
            blocks: Default::default(),
            hellos: Default::default(),
            counters: Default::default(),
            log: Default::default(),
        }));
        for (target, serve) in [
            (SPAWNER, Remote::serve_spawn as fn(&Remote, _) -> _),
            (WAITS, Remote::serve_waits),
            (CAUSES, Remote::serve_causes),
        ] {
            let node = remote.clone();
            let service: Service = Arc::new(move |_, packet| serve(&node, packet));
            remote.change_tables(|tables| tables.services.insert(target.into(), service));
        }
        remote.system().attach(Arc::<Node>::downgrade(&remote.0));
        remote.spawn_task(endpoint::listen(remote.clone(), listener));
        Ok(remote)
    }
}

/// A socket belongs to the runtime on which it was opened.
async fn bind(runtime: Option<&Handle>, listen: Pending<'static, Box<dyn Listener>>) -> io::Result<Box<dyn Listener>> {
    match runtime {
        Some(runtime) => runtime.spawn(listen).await?,
        None => listen.await,
    }
}

fn node_name(listening: String, advertised: Option<String>) -> Result<Name, StartError> {
    let port = listening.rsplit_once(':').map_or("", |(_, port)| port);
    let name = match advertised {
        Some(name) => name.strip_suffix(":0").map(|host| format!("{host}:{port}")).unwrap_or(name),
        None => listening,
    };
    let is_wildcard = name.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_unspecified());
    let has_port = name.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
    if is_wildcard || !has_port || name.len() > NODE_BYTES_MAX {
        return Err(StartError::Advertise(name));
    }
    Ok(name.into())
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("listen", &self.listen)
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}
