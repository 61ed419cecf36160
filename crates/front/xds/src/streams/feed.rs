//! Keeps the offers for one client current. A change of health touches only the endpoints.

use std::time::Duration;

use quorate_grpc::{Code, Status};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::Shared;
use crate::follow::{Changed, Peek, Scope, Subscriptions, Token};
use crate::inputs::{Input, Source};
use crate::plan::{Assignment, Draft, Endpoints, Plan, denying_filter};
use crate::resources::{Kind, Offer, Offers};

/// How many problems are reported for one client.
const PROBLEMS_MAX: usize = 32;
/// After longer work, a stream rests for as long as that took. So a large gateway leaves the thread to others half the time.
const WORK_WITHOUT_REST_MAX: Duration = Duration::from_millis(10);

pub(super) struct Feed<'a> {
    shared: &'a Shared,
    token: &'a Token,
    scope: watch::Receiver<Scope>,
    /// The inputs of the plan, and those of its endpoints.
    settings: Subscriptions<'a>,
    instances: Subscriptions<'a>,
    needs_plan: bool,
    /// Whether the last attempt at a plan lacked an input.
    awaits_input: bool,
    /// What has changed since the endpoints were made.
    changed_instances: Option<Changed>,
    rests_until: Instant,
    /// `None` until there has been a plan.
    offers: Option<Offers>,
    assignments: Vec<Assignment>,
    /// Those of the plan come first.
    problems: Vec<String>,
    problems_of_plan: usize,
}

impl<'a> Feed<'a> {
    pub(super) fn new(shared: &'a Shared, token: &'a Token) -> Self {
        let scope = token.scope();
        let now = *scope.borrow();
        let subscriptions = || Subscriptions::new(&shared.followed, token, now);
        Self {
            shared,
            token,
            scope,
            settings: subscriptions(),
            instances: subscriptions(),
            needs_plan: true,
            awaits_input: false,
            changed_instances: None,
            rests_until: Instant::now(),
            offers: None,
            assignments: Vec::new(),
            problems: Vec::new(),
            problems_of_plan: 0,
        }
    }

    /// Asks for a new plan, although no input has changed.
    pub(super) fn invalidate(&mut self) {
        self.needs_plan = true;
    }

    /// Waits until the offers may differ.
    pub(super) async fn changed(&mut self) {
        if self.rests_until > Instant::now() {
            sleep_until(self.rests_until).await;
        }
        // There is no plan while an input is pending, so making one for each answer would be in vain.
        let settings = async {
            if self.awaits_input {
                self.settings.answered().await;
            }
            self.settings.changed().await;
        };
        tokio::select! {
            () = settings => self.needs_plan = true,
            changed = self.instances.changed() => self.changed_instances = Some(changed),
            Ok(()) = self.scope.changed() => self.subscribe_again(),
        }
    }

    /// Starts over with the queries for the token's new scope. The client keeps what it has until those are answered.
    fn subscribe_again(&mut self) {
        let Self { scope, settings, instances, .. } = Self::new(self.shared, self.token);
        self.scope = scope;
        self.settings = settings;
        self.instances = instances;
        self.needs_plan = true;
        self.changed_instances = Some(Changed::Several);
    }

    /// The offers as they are now. The last plan holds until `plan` has an answer for each of its inputs. `has` says
    /// which resources the client has.
    pub(super) fn offers(
        &mut self,
        plan: impl FnOnce(&mut dyn Source) -> Option<Plan>,
        has: impl Fn(Kind, &str) -> bool,
    ) -> Result<Option<&Offers>, Status> {
        let began = Instant::now();
        if std::mem::take(&mut self.needs_plan) {
            let plan = plan(&mut self.settings);
            self.awaits_input = plan.is_none();
            if let Some(plan) = plan {
                if let Some(reason) = plan.refusal {
                    return Err(Status::new(Code::FailedPrecondition, reason));
                }
                self.adopt(plan, &has);
            }
            self.settings.sweep();
        }
        match self.changed_instances.take() {
            // New names of gateways bring new inputs, and a problem may have ended. Those need a full pass.
            Some(Changed::One(input))
                if matches!(*input, Input::Instances(_)) && self.problems.len() == self.problems_of_plan =>
            {
                self.update_endpoints(&input);
            }
            Some(_) => self.replace_endpoints(),
            None => {}
        }
        if began.elapsed() > WORK_WITHOUT_REST_MAX {
            self.rests_until = Instant::now() + began.elapsed();
        }
        Ok(self.offers.as_ref())
    }

    pub(super) fn problems(&self) -> &[String] {
        &self.problems[..self.problems.len().min(PROBLEMS_MAX)]
    }

    fn adopt(
        &mut self,
        Plan { mut drafts, assignments, mut problems, is_partial, .. }: Plan,
        has: &dyn Fn(Kind, &str) -> bool,
    ) {
        // A client may keep a listener that is no longer planned. Intentions that are no longer followed must admit nobody.
        let filters = self.offers.iter().flat_map(|offers| offers.by_kind[Kind::Filter].keys());
        for name in filters.filter(|name| has(Kind::Filter, name)) {
            if let Some(json) = denying_filter(name) {
                drafts.entry((Kind::Filter, name.clone())).or_insert(Draft {
                    json,
                    fallback: None,
                    is_provisional: false,
                });
            }
        }
        let edition = self.offers.as_ref().map_or(0, |old| old.edition + 1);
        let mut offers = Offers { edition, is_partial, ..Offers::default() };
        for ((kind, name), draft) in drafts {
            let fallback = draft.fallback.and_then(|json| self.shared.encoder.encode(kind, json).ok());
            let resource = self.shared.encoder.encode(kind, draft.json).map_err(|error| {
                problems.push(format!("{kind:?} {name:?} is invalid: {error}"));
                offers.is_partial = true;
            });
            if let Some(resource) = resource.ok().or_else(|| fallback.clone()) {
                offers.by_kind[kind].insert(name, Offer { resource, fallback, is_provisional: draft.is_provisional });
            }
        }
        // A client may go on using a cluster that is no longer planned, so its endpoints must stay current.
        let mut before = std::mem::replace(&mut self.assignments, assignments);
        before.retain(|old| {
            has(Kind::Cluster, &old.cluster) && self.assignments.iter().all(|new| new.cluster != old.cluster)
        });
        self.assignments.extend(before);
        // The old ones are dropped only now, so that unchanged resources were not encoded again.
        if let Some(mut old) = self.offers.take() {
            offers.by_kind[Kind::Endpoints] = std::mem::take(&mut old.by_kind[Kind::Endpoints]);
        }
        self.offers = Some(offers);
        self.problems_of_plan = problems.len();
        self.problems = problems;
        self.changed_instances = Some(Changed::Several);
    }

    fn replace_endpoints(&mut self) {
        let Some(Offers { by_kind, .. }) = &mut self.offers else { return };
        self.problems.truncate(self.problems_of_plan);
        let before = std::mem::take(&mut by_kind[Kind::Endpoints]);
        for assignment in &self.assignments {
            let endpoints = assignment.resolve(&mut self.instances, &mut self.problems);
            let offer = endpoints.and_then(|it| offer(self.shared, &it, before.get(&assignment.cluster)));
            by_kind[Kind::Endpoints].extend(offer.map(|offer| (assignment.cluster.clone(), offer)));
        }
        self.instances.sweep();
    }

    fn update_endpoints(&mut self, changed: &Input) {
        let Some(Offers { by_kind, .. }) = &mut self.offers else { return };
        let offered = &mut by_kind[Kind::Endpoints];
        for assignment in self.assignments.iter().filter(|assignment| assignment.may_read(changed)) {
            let endpoints = assignment.resolve(&mut Peek(&mut self.instances), &mut self.problems);
            let offer = endpoints.and_then(|it| offer(self.shared, &it, offered.get(&assignment.cluster)));
            offered.extend(offer.map(|offer| (assignment.cluster.clone(), offer)));
        }
    }
}

fn offer(shared: &Shared, endpoints: &Endpoints<'_>, before: Option<&Offer>) -> Option<Offer> {
    let resource = shared.encoder.encode_once(Kind::Endpoints, endpoints.version(), || endpoints.json()).ok()?;
    // Only what the client has from an earlier stream can be better than this.
    let is_provisional = endpoints.is_provisional && before.is_none_or(|offer| offer.is_provisional);
    Some(Offer { resource, fallback: None, is_provisional })
}
