//! Shared by the integration tests: definitions from JSON, and a catalog in memory.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_agent::catalog::{AliasView, BoxFuture, Catalog, CatalogError};
use quorate_agent::machine::{DefaultsQuery, NodeView, Outcome, Step, Writer};
use quorate_agent::{Alias, CheckDefinition};
use quorate_api::{AgentCheckDefinition, ServiceDefinition, go_json};
use quorate_protocol::{Permissions, Refusal};
use quorate_state::{Check, CheckStatus, Index, Node, Secret, Service};
use tokio::net::TcpSocket;
use tokio::sync::watch;

/// Longer than anything that a test waits for.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

/// An address without a listener. It stays bound, so that no other test gets it.
pub(crate) async fn closed_port() -> SocketAddr {
    let socket = Box::leak(Box::new(TcpSocket::new_v4().unwrap()));
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    socket.local_addr().unwrap()
}

/// A check from the body of a request.
pub(crate) fn check(json: &str) -> AgentCheckDefinition {
    go_json::from_slice(json.as_bytes()).expect("a definition")
}

/// A check from the body of a request, validated and ready to run.
pub(crate) fn runnable(json: &str) -> CheckDefinition {
    CheckDefinition::try_from(check(json)).expect("a valid definition")
}

/// A service from the body of a request.
pub(crate) fn service(json: &str) -> ServiceDefinition {
    go_json::from_slice(json.as_bytes()).expect("a definition")
}

/// The content of a catalog in memory.
#[derive(Default)]
pub(crate) struct Held {
    pub(crate) services: BTreeMap<String, Service>,
    pub(crate) checks: BTreeMap<String, Check>,
    /// Whether it can't be reached.
    pub(crate) is_away: bool,
    /// The node, as it was last written.
    pub(crate) node: Option<Node>,
    /// How many writes it has applied.
    pub(crate) writes: usize,
    /// How often all entries were read.
    pub(crate) views: usize,
    /// How many snapshots were restored.
    pub(crate) restores: u64,
    /// Whether its servers have `connect`.
    pub(crate) has_mesh: bool,
    /// The central defaults of all proxies.
    pub(crate) defaults: &'static str,
}

/// A catalog in memory.
#[derive(Clone)]
pub(crate) struct Memory {
    held: Arc<Mutex<Held>>,
    changed: watch::Sender<u64>,
}

impl Default for Memory {
    fn default() -> Self {
        Self { held: Arc::default(), changed: watch::Sender::new(1) }
    }
}

impl Memory {
    /// Reads it, or changes it as others would. Waiting agents see the change.
    pub(crate) fn with<T>(&self, f: impl FnOnce(&mut Held) -> T) -> T {
        let result = f(&mut self.held.lock().expect("no test panics with it"));
        self.changed.send_modify(|changes| *changes += 1);
        result
    }

    /// Reads it.
    pub(crate) fn look<T>(&self, f: impl FnOnce(&Held) -> T) -> T {
        f(&self.held.lock().expect("no test panics with it"))
    }

    /// Waits until its content is as wanted.
    pub(crate) async fn until(&self, what: &str, wanted: impl Fn(&Held) -> bool) {
        let mut changed = self.changed.subscribe();
        let reached = async {
            loop {
                if wanted(&self.held.lock().expect("no test panics with it")) {
                    return;
                }
                changed.changed().await.expect("the catalog is there");
            }
        };
        tokio::time::timeout(TIMEOUT, reached).await.unwrap_or_else(|_| panic!("never reached: {what}"));
    }

    pub(crate) fn status(held: &Held, id: &str) -> Option<CheckStatus> {
        held.checks.get(id).map(|check| check.status)
    }
}

impl Catalog for Memory {
    fn view(&self, _: &str) -> BoxFuture<Result<NodeView, CatalogError>> {
        let mut held = self.held.lock().expect("no test panics with it");
        held.views += 1;
        let view = match held.is_away {
            true => Err(Refusal::Failed("it is away".to_owned()).into()),
            false => Ok(NodeView {
                ignores_methods: false,
                is_too_large: false,
                index: *self.changed.borrow(),
                members: 1,
                node: held.node.clone().map(Arc::new),
                services: held.services.values().cloned().map(Arc::new).collect(),
                checks: held.checks.values().cloned().map(Arc::new).collect(),
            }),
        };
        Box::pin(std::future::ready(view))
    }

    fn write(&self, step: &Step, _: &Writer) -> BoxFuture<Outcome> {
        let outcome = self.with(|held| {
            if held.is_away {
                return Outcome::Failed("it is away".into());
            }
            held.writes += 1;
            match step {
                Step::Register(registration) => {
                    if !registration.skip_node_update {
                        held.node = Some(registration.node.clone());
                    }
                    let service = registration.service.clone();
                    held.services.extend(service.map(|service| (service.id.clone(), service)));
                    held.checks.extend(registration.checks.iter().map(|check| (check.id.clone(), check.clone())));
                }
                Step::Deregister(what) if what.service_id.is_empty() => drop(held.checks.remove(&what.check_id)),
                Step::Deregister(what) => {
                    held.services.remove(&what.service_id);
                    held.checks.retain(|_, check| check.service_id != what.service_id);
                }
            }
            Outcome::Applied
        });
        Box::pin(std::future::ready(outcome))
    }

    fn changed(&self, _: &str, seen: Index) -> BoxFuture<Result<Index, CatalogError>> {
        let mut changed = self.changed.subscribe();
        Box::pin(async move {
            changed.wait_for(|index| *index > seen).await.map(|index| *index).map_err(|_| Refusal::stopping().into())
        })
    }

    fn restored(&self, seen: Index) -> BoxFuture<Result<Index, CatalogError>> {
        let catalog = self.clone();
        let mut changed = self.changed.subscribe();
        Box::pin(async move {
            let index = || catalog.look(|held| held.restores + 1);
            while index() <= seen {
                changed.changed().await.map_err(|_| Refusal::stopping())?;
            }
            Ok(index())
        })
    }

    fn find_mesh(&self) -> BoxFuture<Result<(), Refusal>> {
        Box::pin(std::future::ready(self.look(|held| held.has_mesh).then_some(()).ok_or(Refusal::ConnectDisabled)))
    }

    fn defaults(&self, _: &DefaultsQuery, seen: Index) -> BoxFuture<Result<(Index, Arc<str>), Refusal>> {
        let catalog = self.clone();
        Box::pin(async move {
            let index = catalog.changed("", seen).await.map_err(|error| Refusal::Failed(error.to_string()))?;
            catalog.look(|held| if held.is_away { Err(Refusal::stopping()) } else { Ok((index, held.defaults.into())) })
        })
    }

    fn permissions(&self, _: &Secret) -> BoxFuture<Result<Permissions, Refusal>> {
        Box::pin(std::future::ready(Err(Refusal::unknown_token())))
    }

    fn health(&self, alias: &Alias, _: &Secret) -> BoxFuture<Result<AliasView, CatalogError>> {
        let held = self.held.lock().expect("no test panics with it");
        let checks = held.checks.values().filter(|check| check.service_id == alias.service_id);
        let view = AliasView {
            exists: held.services.contains_key(&alias.service_id),
            checks: checks.map(|check| (check.name.clone(), check.status, check.output.clone())).collect(),
        };
        Box::pin(std::future::ready(Ok(view)))
    }
}
