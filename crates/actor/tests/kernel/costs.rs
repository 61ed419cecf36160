//! What actors and messages allocate. `bench/actors` measures time.

use allocation_counter::{AllocationInfo, measure};
use quorate_actor::{Actor, Address, Context, Failure, Props, Reply, System};
use tokio::runtime::{Builder, Runtime};

/// The bytes that an idle actor may hold. An allocator adds its own, above all to align the task.
const IDLE_BYTES_MAX: i64 = 480;

const ACTORS: i64 = 1_024;

struct Counter(u64);

enum Count {
    Add(u64),
    Get(Reply<u64>),
}

impl Actor for Counter {
    type Message = Count;

    async fn receive(&mut self, _: &mut Context<Self>, message: Count) -> Result<(), Failure> {
        match message {
            Count::Add(number) => self.0 += number,
            Count::Get(reply) => reply.send(self.0),
        }
        Ok(())
    }
}

fn start() -> (Runtime, System) {
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let system = System::builder().runtime(runtime.handle().clone()).build();
    (runtime, system)
}

/// What this thread allocates until `work` is done and all actors are idle.
fn cost(runtime: &Runtime, work: impl AsyncFnOnce()) -> AllocationInfo {
    measure(|| {
        runtime.block_on(async {
            work().await;
            quorate_actor::testkit::settle().await;
        });
    })
}

async fn burst(counter: &Address<Count>, messages: u64) {
    for _ in 0..messages {
        counter.tell(Count::Add(1)).await.unwrap();
    }
    assert_eq!(counter.ask(Count::Get).await, Ok(messages));
}

#[test]
fn an_idle_actor_is_small_also_after_a_burst() {
    let ((runtime, system), props) = (start(), Props::new(|| Counter(0)));
    let mut counters = Vec::with_capacity(ACTORS as usize);
    let spawned = cost(&runtime, async || counters.extend((0..ACTORS).map(|_| system.spawn(props.clone()).unwrap())));
    assert!(spawned.bytes_current / ACTORS <= IDLE_BYTES_MAX, "{} bytes", spawned.bytes_current / ACTORS);

    let used = cost(&runtime, async || {
        for counter in &counters {
            burst(counter, 40).await;
        }
    });
    assert!(used.bytes_current / ACTORS <= 4 * size_of::<quorate_actor::Envelope<Count>>() as i64, "{used:?}");
}

#[test]
fn messages_are_not_boxed() {
    let (runtime, system) = start();
    let counter = system.spawn(Props::new(|| Counter(0))).unwrap();
    let told = cost(&runtime, async || burst(&counter, 10_000).await);
    assert!(told.count_total < 1_000, "{told:?}");
}

#[test]
fn an_actor_that_has_ended_leaves_nothing() {
    let (runtime, system) = start();
    let live = async || {
        for _ in 0..ACTORS {
            let counter = system.spawn_named("counter", Props::new(|| Counter(0))).unwrap();
            burst(&counter, 3).await;
            counter.pid().stop();
            counter.pid().terminated().await;
        }
    };
    cost(&runtime, live);
    assert!(cost(&runtime, live).bytes_current < ACTORS);
}
