//! Two systems in one process, of which one writes only plain forms.

use std::sync::Arc;

use quorate_actor::encoding::Settings;
use quorate_actor::persistence::{Durable, Journal, MemoryJournal};
use quorate_actor::remote::Protocol;
use quorate_actor::testkit::Probe;
use quorate_actor::{Actor, Context, Failure, Props, Reply, System};

use crate::remote::pipes;

#[derive(Debug, Protocol)]
enum Mark {
    Set(Option<()>),
}

struct Saver(Arc<dyn Journal>);

impl Actor for Saver {
    type Message = Reply<Option<()>>;

    async fn receive(&mut self, cx: &mut Context<Self>, reply: Self::Message) -> Result<(), Failure> {
        let mut state = Durable::new(self.0.clone());
        state.open("mark", cx.epoch()).await?;
        state.save(Some(())).await?;
        state.open("mark", cx.epoch()).await?;
        reply.send(*state.state()?);
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn each_system_sends_and_stores_by_its_own_settings() {
    let plain = System::builder().encoding(Settings::new().plain_only(true)).build();
    let receiver = pipes::node(&System::new()).await;
    receiver.register::<Mark>().unwrap();
    let mut probe = Probe::<Mark>::named(receiver.system(), "probe");
    for (system, expected) in [(plain, None), (System::new(), Some(()))] {
        pipes::node(&system).await.address(receiver.node(), "probe").tell(Mark::Set(Some(()))).await.unwrap();
        let Mark::Set(arrived) = probe.expect().await;
        let saver = system.spawn(Props::new(|| Saver(Arc::new(MemoryJournal::new())))).unwrap();
        assert_eq!((arrived, saver.ask(|reply| reply).await), (expected, Ok(expected)));
    }
}
