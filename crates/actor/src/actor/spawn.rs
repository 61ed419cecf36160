//! Starts actors, with and without a parent.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::task::AbortHandle;

use super::run::run;
use super::{Actor, Context, Props};
use crate::address::Address;
use crate::cell::Cell;
use crate::envelope::Label;
use crate::gate::{Gate, gated};
use crate::mailbox::inbox::Batch;
use crate::observer::observed;
use crate::pid::Pid;
use crate::system::{Name, SpawnError, Spawning, System};
use crate::trace::Tracing;

impl System {
    /// Starts an anonymous actor without a parent. It takes messages at once, and handles them when it has started.
    pub fn spawn<A: Actor>(&self, props: Props<A>) -> Result<Address<A::Message>, SpawnError> {
        spawn(self, None, Name::Numbered(String::new()), props)
    }

    /// Starts an actor whose name is `prefix`, then `$` and a number. That helps in logs, and never collides.
    pub fn spawn_prefixed<A: Actor>(&self, prefix: &str, props: Props<A>) -> Result<Address<A::Message>, SpawnError> {
        spawn(self, None, Name::Numbered(prefix.to_owned()), props)
    }

    /// Starts an actor that can be [looked up](Self::lookup) by name, also from other nodes.
    pub fn spawn_named<A: Actor>(&self, name: &str, props: Props<A>) -> Result<Address<A::Message>, SpawnError> {
        spawn(self, None, Name::Exact(name.to_owned()), props)
    }
}

impl<A: Actor> Context<A> {
    /// Starts an anonymous child. It is stopped when this actor stops or restarts, and [`Actor::terminated`] is called
    /// if it ends before that.
    pub fn spawn<C: Actor>(&mut self, props: Props<C>) -> Result<Address<C::Message>, SpawnError> {
        self.spawn_child(Name::Numbered(String::new()), props)
    }

    /// Starts a child whose name is this actor's, then `/`, `prefix`, `$` and a number.
    pub fn spawn_prefixed<C: Actor>(
        &mut self,
        prefix: &str,
        props: Props<C>,
    ) -> Result<Address<C::Message>, SpawnError> {
        self.spawn_child(Name::Numbered(prefix.to_owned()), props)
    }

    /// Starts a child whose name is this actor's, then `/` and `name`.
    pub fn spawn_named<C: Actor>(&mut self, name: &str, props: Props<C>) -> Result<Address<C::Message>, SpawnError> {
        self.spawn_child(Name::Exact(name.to_owned()), props)
    }

    fn spawn_child<C: Actor>(&mut self, name: Name, mut props: Props<C>) -> Result<Address<C::Message>, SpawnError> {
        if let Some(strategy) = self.options().and_then(|options| options.strategy_of_children.as_ref())
            && props.options.as_ref().is_none_or(|options| options.strategy.is_none())
        {
            props = props.supervised(strategy.clone());
        }
        if let Some(gate) = self.gate() {
            props = props.behind(gate);
        }
        self.cell.marks_local.store(self.keeper().is_some(), Relaxed);
        let child = spawn(self.system(), Some(&self.pid()), name, props)?;
        self.extras().children.insert(child.pid());
        Ok(child)
    }
}

fn spawn<A: Actor>(
    system: &System,
    parent: Option<&Pid>,
    mut name: Name,
    props: Props<A>,
) -> Result<Address<A::Message>, SpawnError> {
    let (mailbox, is_traced) = props.options.as_ref().map(|it| (it.mailbox, it.is_traced)).unwrap_or_default();
    let (Name::Numbered(text) | Name::Exact(text)) = &mut name;
    let actor_type = std::any::type_name::<A>();
    let mut spawning = Spawning { actor_type, parent, name: std::mem::take(text), is_traced };
    system.0.on_spawn.iter().try_for_each(|check| check(&mut spawning)).map_err(SpawnError::Refused)?;
    *text = match parent {
        Some(parent) if !spawning.name.is_empty() => format!("{}/{}", parent.name(), spawning.name),
        _ => spawning.name,
    };
    let tracing = match (spawning.is_traced, &system.0.propagator) {
        (true, _) => Tracing::Always,
        (false, Some(_)) => Tracing::Continued,
        (false, None) => Tracing::Off,
    };
    let cell = Cell::register(system, parent, name, mailbox, tracing)?;
    let cx = Context { cell: cell.clone(), props, label: Label::default(), batch: Batch::new(), extras: None };
    let (keeper, gate) = cx.options().map(|it| (it.keeper.clone(), it.gate.clone())).unwrap_or_default();
    cell.runs_as(match (keeper, gate) {
        (Some(keeper), _) => system.spawn_actor_task(observed(keeper, Box::pin(run(cx)))),
        (None, None) => system.spawn_actor_task(run(cx)),
        (None, gate) => spawn_gated(system, gate, cell.pid(), run(cx).boxed()),
    });
    Ok(Address::local(cell))
}

/// Runs a descendant of a virtual actor. It is not generic, so all of them share one type of task.
fn spawn_gated(system: &System, gate: Option<Arc<Gate>>, pid: Pid, task: BoxFuture<'static, ()>) -> AbortHandle {
    let is_idle = move || pid.0.as_local().is_some_and(|actor| actor.awaits_letters());
    system.spawn_actor_task(gated(gate, task, is_idle))
}
