//! Addresses inside messages, and errors that say whom a message was for.

use quorate_actor::cluster::{Cluster, Kind, providers};
use quorate_actor::remote::Codec;
use quorate_actor::router::Routing;
use quorate_actor::{AskError, Pid, Reason, System};

use crate::remote::*;

#[derive(Protocol)]
enum Card {
    Echoes(Vec<Address<Note>>),
    #[protocol(json)]
    Swap {
        mine: Address<Card>,
        reply: Reply<Pid>,
    },
}

/// Sends an address from one node to another.
async fn pass(from: &Remote, to: &Remote, address: Address<Note>) -> Result<Address<Note>, SendError> {
    to.register::<Card>().unwrap();
    let mut receiver = Probe::<Card>::new(to.system());
    from.resolve(&to.id_of(&receiver.address().pid())).tell(Card::Echoes(vec![address])).await?;
    let Card::Echoes(mut echoes) = receiver.expect().await else { panic!("expected echoes") };
    Ok(echoes.remove(0))
}

/// The second member hosts the kind `echo`.
pub(super) async fn cluster(a: &Remote, b: &Remote) -> [Cluster; 2] {
    let provider = providers::Test::new();
    let host = Cluster::builder(b, provider.clone()).kind(Kind::new("echo", |_| Echo)).start().await.unwrap();
    let client = Cluster::builder(a, provider).start().await.unwrap();
    testkit::advance(5 * SECOND).await;
    [client, host]
}

#[test]
fn an_address_works_on_a_third_node_and_is_local_again_at_home() {
    with_two_nodes(async |world, a, b| {
        let (c, echo) = (start(world.node("c:1")).await, a.system().spawn(Props::new(|| Echo)).unwrap());
        let on_c = pass(&b, &c, pass(&a, &b, echo.clone()).await.unwrap()).await.unwrap();
        assert_eq!(ping(&on_c).await.unwrap(), "ping");
        assert_eq!(pass(&c, &a, on_c).await.unwrap().pid(), echo.pid());
    });
}

#[test]
fn a_sender_need_not_register_its_own_protocol_and_an_answer_can_hold_a_pid() {
    with_two_nodes(async |_, a, b| {
        b.register::<Card>().unwrap();
        let (mut client, mut receiver) = (Probe::new(a.system()), Probe::named(b.system(), "receiver"));
        let answer = a.address("b:1", "receiver").ask(|reply| Card::Swap { mine: client.address(), reply });
        let Card::Swap { mine, reply } = receiver.expect().await else { panic!("expected a swap") };
        mine.tell(Card::Echoes(Vec::new())).await.unwrap();
        assert!(matches!(client.expect().await, Card::Echoes(_)));
        reply.send(receiver.address().pid());
        answer.await.unwrap().stop();
        assert_eq!(receiver.address().pid().terminated().await, Reason::Stopped);
    });
}

#[test]
fn the_address_of_a_virtual_actor_travels_between_members() {
    with_two_nodes(async |_, a, b| {
        let [client, host] = cluster(&a, &b).await;
        let echo = pass(&b, &a, host.address("echo", "x/y")).await.unwrap();
        assert_eq!(ping(&echo).await.unwrap(), "ping");
        assert_eq!(echo.pid(), client.address::<Note>("echo", "x/y").pid());
    });
}

#[test]
fn an_address_that_would_not_work_is_refused_when_it_is_sent() {
    with_two_nodes(async |_, a, b| {
        let [echo, foreign] = [a.system(), &System::new()].map(|it| it.spawn(Props::new(|| Echo)).unwrap());
        let group = a.system().spawn_group(Routing::round_robin(), [echo.clone()]).unwrap();
        for address in [echo.adapt(|note| note), group.address().clone(), foreign] {
            assert_eq!(pass(&a, &b, address).await.unwrap_err(), SendError::Unencodable);
        }
        let stored = Codec::json("stored").encode(&echo).unwrap_err().to_string();
        assert!(stored.contains("store an ActorId"), "{stored}");
    });
}

#[test]
fn errors_name_the_type_the_kind_and_the_node() {
    with_two_nodes(async |_, a, b| {
        let [client, _host] = cluster(&a, &b).await;
        let unreachable = ping(&echo_on(&a, "c:1")).explained().await.unwrap_err();
        assert_eq!(unreachable.error, AskError::Undelivered(SendError::Unreachable));
        assert_eq!(unreachable.target, r#"the actor "echo" on c:1"#);

        let misspelt = client.address("ecco", "7").tell(Note::Fail).explained().await.unwrap_err();
        let expected = r#"all::remote::Note for the actor "7" of the kind "ecco", which no member hosts"#;
        assert_eq!(misspelt.to_string(), format!("{expected}: there is no actor to take the message"));

        let wrong = client.address("echo", "7");
        let error = wrong.ask(|reply| Card::Swap { mine: wrong.clone(), reply }).explained().await.unwrap_err();
        assert_eq!(error.message_type, "all::remote::addresses::Card");
        assert_eq!(error.target, r#"the actor "7" of the kind "echo", whose home is b:1"#);
    });
}

#[test]
fn errors_name_a_failure_of_the_handler() {
    with_two_nodes(async |_, a, b| {
        let [client, _host] = cluster(&a, &b).await;
        let local = a.system().spawn(Props::new(|| Echo)).unwrap();
        for echo in [local, echo_on(&a, "b:1"), client.address("echo", "7")] {
            let error = echo.ask(|reply| Note::Long(usize::MAX, reply)).explained().await.unwrap_err();
            assert_eq!(error.error, AskError::Unanswered);
            assert!(error.to_string().ends_with("panic: capacity overflow"), "{error}");

            testkit::advance(2 * SECOND).await;
            let unrelated = echo.ask(|_: Reply<()>| Note::Number(1)).explained().await.unwrap_err();
            assert!(unrelated.to_string().ends_with("without an answer"), "{unrelated}");
        }
    });
}

#[test]
fn errors_name_a_failure_of_a_codec() {
    with_two_nodes(async |_, a, b| {
        let (wrong, adapter) = (a.address("b:1", "echo"), echo_on(&a, "b:1").adapt(|note| note));
        let error = wrong.tell(Card::Echoes(vec![adapter])).explained().await.unwrap_err().to_string();
        assert!(error.contains("can't encode Card.Echoes: other nodes can't reach a router"), "{error}");

        let swap = |to: &Address<Card>| to.ask(|reply| Card::Swap { mine: to.clone(), reply }).explained();
        let error = swap(&wrong).await.unwrap_err().to_string();
        assert!(error.ends_with("got a payload of type Card.Swap"), "{error}");

        let (mut receiver, to_receiver) = (Probe::<Card>::named(b.system(), "receiver"), a.address("b:1", "receiver"));
        let error = swap(&to_receiver).await.unwrap_err().to_string();
        assert!(error.ends_with("Card is not registered"), "{error}");

        b.register::<Card>().unwrap();
        let asked = swap(&to_receiver);
        let Card::Swap { reply, .. } = receiver.expect().await else { panic!("expected a swap") };
        reply.send(System::new().spawn(Props::new(|| Echo)).unwrap().pid());
        let error = asked.await.unwrap_err().to_string();
        assert!(error.contains("can't encode Card.Swap.Answer"), "{error}");
    });
}
