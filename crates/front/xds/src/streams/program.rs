//! The stream of a gRPC program.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_base::throttle::LogThrottle;
use quorate_grpc::{Call, Code, Status};
use quorate_protocol::Caller;
use tokio::time::Instant;
use tracing::warn;

use super::feed::Feed;
use super::{Ended, Shared, as_service, checked, kind_of};
use crate::follow::Token;
use crate::plan;
use crate::resources::Kind;
use crate::wire::{Node, WorldRequest};
use crate::world::World;

/// All programs that call a service have the same problems with it, so the log has each once in this time.
const PROBLEM_INTERVAL: Duration = Duration::from_mins(10);

/// A gRPC program that is connected.
#[derive(Clone, Debug)]
pub struct ProgramStatus {
    /// Its own service.
    pub service: String,
    /// Whether it has rejected a part of its configuration.
    pub has_rejected: bool,
    /// Whether a part can't be given to it.
    pub has_problems: bool,
}

/// The programs that are connected.
pub(crate) struct Programs {
    /// By the number of their call.
    statuses: Mutex<BTreeMap<u64, ProgramStatus>>,
    problems: LogThrottle<String>,
    started_at: Instant,
}

impl Programs {
    pub(crate) fn new() -> Self {
        Self { statuses: Mutex::default(), problems: LogThrottle::new(PROBLEM_INTERVAL), started_at: Instant::now() }
    }

    pub(crate) fn has(&self, service: &str) -> bool {
        self.statuses.lock().or_abort().values().any(|status| status.service == service)
    }

    pub(crate) fn statuses(&self) -> Vec<ProgramStatus> {
        self.statuses.lock().or_abort().values().cloned().collect()
    }
}

/// A bootstrap file can't set a header, so the token may be in the node's metadata.
pub(super) async fn serve(shared: &Shared, call: &mut Call, number: u64) -> Ended {
    let mut first: WorldRequest = call.receive_small().await?;
    let node = checked(first.node.take())?;
    let caller = super::caller_of(call).or_else(|| Caller::with_token(node.metadata("token")));
    if node.cluster.is_empty() && shared.node.acl().config().is_some() {
        return Err(Status::new(Code::PermissionDenied, "node.cluster must name the program's own service"));
    }
    if first.names.is_empty() {
        return Err(Status::new(Code::Unimplemented, "Envoy must use DELTA_GRPC, as quorate connect envoy sets up"));
    }
    let token = shared.followed.token(caller);
    let mut program = Program { shared, node: &node, number, problems: Vec::new() };
    as_service(shared, &token, &node.cluster, program.serve(&token, call, first)).await
}

struct Program<'a> {
    shared: &'a Shared,
    node: &'a Node,
    number: u64,
    problems: Vec<String>,
}

impl Program<'_> {
    async fn serve(&mut self, token: &Token, call: &mut Call, first: WorldRequest) -> Ended {
        let mut feed = Feed::new(self.shared, token);
        let mut world = World::default();
        self.report(&world, &[]);
        world.handle(kind_of(&first.type_url)?, first)?;
        loop {
            let services = world.services();
            if let Some(offers) = feed.offers(
                |source| plan::program(source, &self.node.cluster, &self.node.user_agent, &services),
                |kind, name| kind == Kind::Cluster && world.has_cluster(name),
            )? {
                while let Some(response) = world.poll(offers) {
                    call.send(&response).await?;
                }
            }
            self.report(&world, feed.problems());
            let request: WorldRequest = tokio::select! {
                request = call.receive() => request?,
                () = feed.changed() => continue,
            };
            if let Some(reason) = world.handle(kind_of(&request.type_url)?, request)? {
                warn!(program = self.node.id, reason, "a gRPC program has rejected a part of its configuration");
            }
            if world.services() != services {
                feed.invalidate();
            }
        }
    }

    /// Publishes the status, and logs the problems that are new.
    fn report(&mut self, world: &World, problems: &[String]) {
        let programs = &self.shared.programs;
        for problem in problems.iter().filter(|it| !self.problems.contains(it)) {
            programs.problems.write(programs.started_at.elapsed(), problem.clone(), |_| {
                warn!(program = self.node.id, problem, "a gRPC program can't be given all of its configuration");
            });
        }
        self.problems = problems.to_vec();
        let service = self.node.cluster.clone();
        let status = ProgramStatus { service, has_rejected: world.has_rejected(), has_problems: !problems.is_empty() };
        programs.statuses.lock().or_abort().insert(self.number, status);
    }
}

impl Drop for Program<'_> {
    fn drop(&mut self) {
        self.shared.programs.statuses.lock().or_abort().remove(&self.number);
    }
}
