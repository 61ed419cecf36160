//! The catalog as a caller may see it, for code that finds an answer through many small look-ups: DNS.
//!
//! A view follows the rules for an answer: it must be fresh enough, and whoever reads it must leave out what
//! its [ACL filter](View::acl_filter) hides. A server's view is its whole state. A client agent's has only what it
//! knows of certain subjects; the others must be [added](Reads::complete) first. An outdated server's view
//! knows no subject, and the leader adds them.

use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use quorate_consensus::BoxFuture;
use quorate_protocol::{Caller, Consistency, Freshness, Permissions, ReadError, Refusal, calls};
use quorate_state::{Index, Reach, State};
use tokio::time::Instant;

use super::Reads;
use crate::client::{Known, Part, Subject, ViewKey};
use crate::routing::next_try;
use crate::server::freshness_within;

/// The catalog at one moment, for one caller. On a server it is the whole state; on a client agent it is empty except
/// for what [`edition_of_service`](Self::edition_of_service) and the methods after it return.
#[derive(Clone)]
pub struct View {
    state: Arc<State>,
    freshness: Freshness,
    caller: Caller,
    /// `None` if the caller's token is not confirmed. Then nothing is known about any subject.
    permissions: Option<Permissions>,
    parts: Option<Parts>,
}

/// What a client agent or an outdated server knows.
#[derive(Clone)]
struct Parts {
    known: Arc<Known>,
    /// Whether the cached views may be used.
    is_fresh: bool,
    added: Vec<(Subject, Arc<Part>)>,
}

impl Parts {
    fn get(&self, view_key: &ViewKey) -> Option<&Part> {
        let added = self.added.iter().find(|(added, _)| *added == view_key.subject).map(|(_, part)| part);
        let known = || self.known.get(view_key).filter(|_| self.is_fresh);
        added.or_else(known).map(|part| &**part)
    }
}

impl View {
    /// How fresh it is.
    pub fn freshness(&self) -> Freshness {
        self.freshness
    }

    /// The permissions by which entries must be left out; `None` if all may be shown. What a client agent has, a server
    /// has filtered already.
    pub fn acl_filter(&self) -> Option<&Permissions> {
        self.permissions.as_ref().filter(|permissions| self.parts.is_none() && !permissions.is_unlimited())
    }

    /// Whether every look-up can use the state that it dereferences to.
    pub(super) fn is_whole(&self) -> bool {
        self.parts.is_none()
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// The state that covers a service, and a number that changes whenever that state may differ but its indices don't.
    /// `None` if the subject must be added first.
    pub fn edition_of_service(&self, name: &str) -> Option<(&State, u64)> {
        self.about(|| Subject::service(name))
    }

    /// Like [`edition_of_service`](Self::edition_of_service), for the instances through which it is reached.
    pub fn edition_of(&self, reach: Reach, name: &str) -> Option<(&State, u64)> {
        self.about(|| Subject::instances(reach, name))
    }

    /// A state that has the virtual IP of a service, if there is one. `None` if the subject must be added first.
    pub fn about_virtual_ip(&self, name: &str) -> Option<&State> {
        self.about(|| Subject::virtual_ip(name)).map(|(state, _)| state)
    }

    /// A state that has a node, if it exists. `None` if the subject must be added first.
    pub fn about_node(&self, name: &str) -> Option<&State> {
        self.about(|| Subject::node(name)).map(|(state, _)| state)
    }

    /// A state that has the nodes and the instances at an address. `None` if the subject must be added first.
    pub fn about_address(&self, address: IpAddr) -> Option<&State> {
        self.about(|| Subject::Address(address)).map(|(state, _)| state)
    }

    fn about(&self, subject: impl FnOnce() -> Subject) -> Option<(&State, u64)> {
        let permissions = self.permissions.as_ref()?;
        match &self.parts {
            None => Some((&self.state, 0)),
            Some(parts) => parts
                .get(&ViewKey { permissions: permissions.clone(), subject: subject() })
                .map(|part| (&*part.state, part.edition)),
        }
    }

    /// The largest index in it. It grows with each change.
    pub fn index(&self) -> Index {
        self.parts.as_ref().map_or(self.state.index(), |parts| parts.known.index)
    }
}

impl Deref for View {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl Reads {
    /// The view for a caller, or `None` if confirming freshness would require waiting. If confirming the token would,
    /// the view knows no subject. Costs well under a microsecond.
    pub fn view_now(&self, caller: &Caller, consistency: Consistency) -> Option<View> {
        if self.acl.distrusts_its_state() {
            return None;
        }
        self.view_with(caller, self.acl.permissions_now(caller).and_then(Result::ok), consistency)
    }

    fn view_with(&self, caller: &Caller, permissions: Option<Permissions>, consistency: Consistency) -> Option<View> {
        if let Some(client) = self.role.client() {
            let freshness = client.contact().freshness_within(consistency);
            let parts = Parts { known: client.views.known(), is_fresh: freshness.is_some(), added: Vec::new() };
            let permissions = permissions.map(|permissions| self.acl.permissions_of_views(permissions));
            return Some(self.view_of(caller, permissions, freshness.unwrap_or(Freshness::LEADER), Some(parts)));
        }
        let server = self.role.server()?;
        if matches!(consistency, Consistency::Stale(_))
            && let Some(view) = self.relayed_view(caller)
        {
            return Some(view);
        }
        let freshness = match consistency {
            // A view can't be forwarded, and its clients see no index that could go back.
            Consistency::Stale(age_max) if server.shown.has_caught_up() => freshness_within(&server.consensus, age_max),
            _ => server.ready_now(consistency),
        }?;
        self.store.check_has_data().ok()?;
        Some(self.view_of(caller, permissions, freshness, None))
    }

    /// Returns a view, after waiting until the state is fresh enough and the token has been looked up.
    pub fn view<'a>(&'a self, caller: &'a Caller, consistency: Consistency) -> BoxFuture<'a, Result<View, Refusal>> {
        Box::pin(async move {
            // Denying everything would make an empty view, and that says that nothing exists. The leader has to confirm it.
            let consistency = if self.acl.distrusts_its_state() { Consistency::Default } else { consistency };
            if let Some(view) = self.view_with(caller, self.acl.last_known_permissions(caller).await.ok(), consistency)
            {
                return Ok(view);
            }
            let router = self.role.router();
            let wait = self.role.router().timeouts().leader_wait;
            let deadline = router.deadline(Instant::now(), wait);
            loop {
                match self.role.ready(consistency, wait).await {
                    Ok(freshness) => {
                        self.store.check_has_data()?;
                        return Ok(self.view_of(
                            caller,
                            self.acl.permissions_in_state(caller).await.ok(),
                            freshness,
                            None,
                        ));
                    }
                    // Only this server's own state will do, so it has to catch up.
                    Err(ReadError::NotLeader { .. }) if Instant::now() < deadline => next_try(deadline).await,
                    Err(error) => return Err(error.into()),
                }
            }
        })
    }

    /// Like [`view`](Self::view), but an outdated server doesn't wait until it has caught up.
    pub fn subject_view<'a>(
        &'a self,
        caller: &'a Caller,
        consistency: Consistency,
    ) -> BoxFuture<'a, Result<View, Refusal>> {
        Box::pin(async move {
            const LOOK: Duration = Duration::from_millis(50);
            let relayed = async {
                loop {
                    match self.relayed_view(caller) {
                        Some(view) => return view,
                        None => tokio::time::sleep(LOOK).await,
                    }
                }
            };
            tokio::select! {
                biased;
                view = relayed, if self.role.is_server() => Ok(view),
                view = self.view(caller, consistency) => view,
            }
        })
    }

    /// A view without subjects, if the leader answers for this server. The leader also checks the caller's token.
    fn relayed_view(&self, caller: &Caller) -> Option<View> {
        self.role.server()?.stand_in()?;
        let mut known = Known::default();
        known.index = self.store.published().index();
        let parts = Parts { known: Arc::new(known), is_fresh: false, added: Vec::new() };
        Some(self.view_of(caller, Some(Permissions::all(caller.clone())), Freshness::LEADER, Some(parts)))
    }

    /// What the leader knows about a subject.
    async fn ask_leader_about(&self, ViewKey { permissions, subject }: &ViewKey) -> Result<Arc<Part>, Refusal> {
        let answers = subject.queries().into_iter().map(async |query| {
            let read = calls::read(query, Consistency::Default).by(permissions.caller().clone());
            self.role.router().call(read).await.map(|answered| answered.answer)
        });
        let answers = futures_util::future::try_join_all(answers).await?;
        let is_long = answers.iter().any(|answer| answer.answer.is_long());
        let subject = subject.clone();
        self.workers.run_if_long(is_long, move || Arc::new(Part::new(&subject, &answers))).await
    }

    /// Adds the subjects that a view lacks, as a sound server knows them now.
    pub fn complete(
        &self,
        mut view: View,
        consistency: Consistency,
        subjects: Vec<Subject>,
    ) -> BoxFuture<'_, Result<View, Refusal>> {
        Box::pin(async move {
            let permissions = view.permissions.as_ref().ok_or_else(Refusal::unknown_token)?;
            if let Some(parts) = &mut view.parts {
                let view_keys =
                    subjects.into_iter().map(|subject| ViewKey { permissions: permissions.clone(), subject });
                // A subject may have seemed unknown only because the caller's token had to be confirmed first.
                let learnt = view_keys.filter(|view_key| parts.get(view_key).is_none()).map(async |view_key| {
                    let part = match self.role.client() {
                        Some(client) => client.learn(&view_key, consistency).await,
                        None => self.ask_leader_about(&view_key).await,
                    };
                    part.map(|part| (view_key.subject, part))
                });
                let learnt = futures_util::future::try_join_all(learnt).await?;
                parts.added.extend(learnt);
            }
            Ok(view)
        })
    }

    fn view_of(
        &self,
        caller: &Caller,
        permissions: Option<Permissions>,
        freshness: Freshness,
        parts: Option<Parts>,
    ) -> View {
        View { state: self.store.snapshot(), freshness, caller: caller.clone(), permissions, parts }
    }
}
