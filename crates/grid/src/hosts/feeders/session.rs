//! A feeder's way to the intake, wherever that runs at present.

use std::sync::Arc;
use std::time::Duration;

use quorate_actor::remote::Name;
use tokio::time::sleep;

use super::requests::{Action, Holder, INTAKE, Milestone, Request, Response, ToIntake};
use crate::flow::{ErrorKind, FlowError};
use crate::hosts::post::{Guidance, Post, TICK};
use crate::hosts::troubles::stall;

/// How long a request is given even if a subsystem is stuck. The intake may not need that one.
const STUCK_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(super) struct Session {
    pub(super) post: Arc<Post>,
    pub(super) name: String,
    pub(super) holder: Holder,
}

impl Session {
    /// Asks until there is a response, or a subsystem is stuck.
    pub(super) async fn ask(&self, action: Action) -> Result<Response, FlowError> {
        self.send(action, None).await
    }

    /// Stores a milestone of the pipeline that uses the feeder.
    pub(super) async fn record(&self, milestone: Milestone) -> Result<(), FlowError> {
        match self.send(Action::Acknowledge(0), Some(milestone)).await? {
            Response::Done => Ok(()),
            other => Err(self.refusal(other)),
        }
    }

    async fn send(&self, action: Action, pipeline: Option<Milestone>) -> Result<Response, FlowError> {
        let request = Request { name: self.name.clone(), holder: self.holder.clone(), action, pipeline };
        let stuck = async {
            loop {
                sleep(STUCK_TIMEOUT).await;
                if let Some(stall) = stall(&self.post.troubles.all.borrow()) {
                    return stall;
                }
            }
        };
        tokio::select! {
            biased;
            response = self.repeat(request) => response,
            stall = stuck => Err(stall),
        }
    }

    async fn repeat(&self, request: Request) -> Result<Response, FlowError> {
        let mut guidance = self.post.guidance.subscribe();
        loop {
            let place = self.place(&guidance.borrow());
            if let Some(node) = place.clone()? {
                let intake = self.post.remote.address(node, Name::from_static(INTAKE));
                let outcome = tokio::select! {
                    biased;
                    outcome = intake.ask(|reply| ToIntake::Ask(request.clone(), reply)) => outcome,
                    _ = guidance.wait_for(|it| self.place(it) != place) => continue,
                };
                if let Ok(response) = outcome {
                    return Ok(response);
                }
            }
            sleep(TICK).await;
        }
    }

    /// The node of the intake, once the outermost system has been started.
    fn place(&self, guidance: &Guidance) -> Result<Option<String>, FlowError> {
        if guidance.has_stopped {
            return Err(self.error(ErrorKind::HostStopped, "its host has stopped"));
        }
        if guidance.descriptor.is_some() && guidance.snapshot_every_ticks().is_none() {
            return Err(self.refused("it needs a descriptor with snapshots"));
        }
        match guidance.routers.get("/").map(|route| route.node.clone()) {
            Some(node) if guidance.outdated.contains(&node) => {
                Err(self
                    .refused(&format!("subsystem / runs on {node}, whose release has no feeders; upgrade that host")))
            }
            node => Ok(node),
        }
    }

    /// The error for a response other than the one that was hoped for.
    pub(super) fn refusal(&self, response: Response) -> FlowError {
        match response {
            Response::Replaced(_) => self.error(ErrorKind::Replaced, "it was opened again"),
            Response::Refused(reason) => self.refused(&reason),
            _ => self.refused("the response does not fit the request"),
        }
    }

    pub(super) fn refused(&self, problem: &str) -> FlowError {
        self.error(ErrorKind::Refused, problem)
    }

    pub(super) fn error(&self, kind: ErrorKind, problem: &str) -> FlowError {
        FlowError::new(kind, "/", format!("feeder {:?}: {problem}", self.name))
    }
}
