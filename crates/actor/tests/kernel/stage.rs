//! An actor that does as it is told, and a log of what happens to it.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_actor::testkit::{self, settle};
use quorate_actor::{
    Actor, Address, Context, DeadLetter, Directive, Failure, Pid, Props, Reply, SendError, System, Terminated,
};
use tokio::sync::oneshot;

pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// Runs a test. Dead letters are in its log.
pub(crate) fn play(test: impl AsyncFnOnce(Stage)) {
    testkit::run(async |system| {
        let stage = Stage { system, log: Log::default() };
        let log = stage.log.clone();
        let _dead_letters = stage.system.events().subscribe(move |letter: &DeadLetter| match letter.take() {
            Some(Order::Note(number)) => log.write(format!("lost {number} ({})", letter.reason.name())),
            // Each order to fail has one, and the hooks show the failure.
            _ if letter.reason == SendError::Failed => {}
            _ => log.write(format!("lost an order ({})", letter.reason.name())),
        });
        test(stage).await;
    });
}

#[derive(Clone, Default)]
pub(crate) struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    pub(crate) fn write(&self, line: impl Into<String>) {
        self.0.lock().unwrap().push(line.into());
    }

    /// How many lines contain a text.
    pub(crate) fn count(&self, text: &str) -> usize {
        self.0.lock().unwrap().iter().filter(|line| line.contains(text)).count()
    }
}

pub(crate) struct Stage {
    pub(crate) system: System,
    pub(crate) log: Log,
}

impl Stage {
    pub(crate) fn props(&self, name: &'static str) -> Props<Puppet> {
        self.props_with(name, |_| Ok(()))
    }

    /// `quirk` is called with the name of each hook, after that was logged.
    pub(crate) fn props_with(&self, name: &'static str, quirk: Quirk) -> Props<Puppet> {
        let log = self.log.clone();
        Props::new(move || {
            quirk("produce").unwrap();
            Puppet { name, log: log.clone(), quirk, notes: 0 }
        })
    }

    /// Spawns a puppet, and clears the log when it has started.
    pub(crate) async fn spawn(&self, props: Props<Puppet>) -> Address<Order> {
        let puppet = self.system.spawn(props).unwrap();
        self.seen().await;
        puppet
    }

    pub(crate) async fn puppet(&self, name: &'static str) -> Address<Order> {
        self.spawn(self.props(name)).await
    }

    /// Like [`spawn`](Self::spawn), for a child.
    pub(crate) async fn child(&self, parent: &Address<Order>, props: Props<Puppet>) -> Address<Order> {
        let child = within(parent, |cx| cx.spawn(props).unwrap()).await;
        self.seen().await;
        child
    }

    /// Waits until nothing more happens, and takes the log.
    pub(crate) async fn seen(&self) -> String {
        settle().await;
        std::mem::take(&mut *self.log.0.lock().unwrap()).join(", ")
    }

    /// The lines of [`seen`](Self::seen) that contain a text.
    pub(crate) async fn seen_with(&self, text: &str) -> String {
        self.seen().await.split(", ").filter(|line| line.contains(text)).collect::<Vec<_>>().join(", ")
    }
}

type Quirk = fn(&str) -> Result<(), Failure>;
type Script = Box<dyn FnOnce(&mut Puppet, &mut Context<Puppet>) + Send>;

pub(crate) enum Order {
    /// Log this number.
    Note(u32),
    /// Do nothing. It is no activity.
    Tick,
    /// Return an error with this text.
    Fail(&'static str),
    /// Say how many notes this state has taken.
    Count(Reply<u32>),
    /// Stay in the handler until the other end is dropped.
    Hold(oneshot::Receiver<()>),
    Run(Script),
}

pub(crate) fn run(script: impl FnOnce(&mut Puppet, &mut Context<Puppet>) + Send + 'static) -> Order {
    Order::Run(Box::new(script))
}

/// Calls a function in a turn of a puppet.
pub(crate) async fn within<T: Send + 'static>(
    puppet: &Address<Order>,
    call: impl FnOnce(&mut Context<Puppet>) -> T + Send + 'static,
) -> T {
    puppet.ask(|reply| run(|_, cx| reply.send(call(cx)))).await.unwrap()
}

/// Keeps a puppet in a handler until the result is dropped.
pub(crate) async fn hold(puppet: &Address<Order>) -> oneshot::Sender<()> {
    let (held, released) = oneshot::channel();
    puppet.tell(Order::Hold(released)).await.unwrap();
    settle().await;
    held
}

/// Sends orders, which must be accepted at once.
pub(crate) fn give(puppet: &Address<Order>, orders: impl IntoIterator<Item = Order>) {
    orders.into_iter().for_each(|order| puppet.try_tell(order).unwrap());
}

pub(crate) struct Puppet {
    name: &'static str,
    log: Log,
    quirk: Quirk,
    pub(crate) notes: u32,
}

impl Puppet {
    pub(crate) fn say(&self, what: impl std::fmt::Display) {
        self.log.write(format!("{} {what}", self.name));
    }

    fn hook(&self, hook: &str) -> Result<(), Failure> {
        self.say(hook);
        (self.quirk)(hook)
    }
}

impl Actor for Puppet {
    type Message = Order;

    async fn receive(&mut self, cx: &mut Context<Self>, order: Order) -> Result<(), Failure> {
        match order {
            Order::Note(number) => {
                self.notes += 1;
                self.say(number);
            }
            Order::Tick => {}
            Order::Fail(text) => return Err(Failure::new(text)),
            Order::Count(reply) => reply.send(self.notes),
            Order::Hold(released) => _ = released.await,
            Order::Run(script) => script(self, cx),
        }
        Ok(())
    }

    async fn started(&mut self, _: &mut Context<Self>) -> Result<(), Failure> {
        self.hook("started")
    }

    async fn stopping(&mut self, _: &mut Context<Self>) -> Result<(), Failure> {
        self.hook("stopping")
    }

    async fn stopped(&mut self, _: &mut Context<Self>) -> Result<(), Failure> {
        self.hook("stopped")
    }

    async fn restarting(&mut self, _: &mut Context<Self>, failure: &Failure) -> Result<(), Failure> {
        self.say(format!("restarting ({failure})"));
        (self.quirk)("restarting")
    }

    async fn terminated(&mut self, _: &mut Context<Self>, terminated: Terminated) -> Result<(), Failure> {
        self.say(format!("saw an end ({})", terminated.reason));
        (self.quirk)("terminated")
    }

    async fn timed_out(&mut self, _: &mut Context<Self>) -> Result<(), Failure> {
        self.hook("timed_out")
    }

    /// Does what the failure's text says.
    async fn supervise(&mut self, _: &mut Context<Self>, _: &Pid, failure: &Failure) -> Directive {
        self.hook("supervise").unwrap();
        directive(failure)
    }

    fn is_activity(order: &Order) -> bool {
        !matches!(order, Order::Tick)
    }
}

impl Drop for Puppet {
    fn drop(&mut self) {
        self.hook("dropped").unwrap();
    }
}

/// The directive that a failure's text names.
pub(crate) fn directive(failure: &Failure) -> Directive {
    match &*failure.to_string() {
        "resume" => Directive::Resume,
        "stop" => Directive::Stop,
        "escalate" => Directive::Escalate,
        _ => Directive::Restart,
    }
}
