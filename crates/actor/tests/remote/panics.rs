//! A user's code that panics in the tasks of a node.

use quorate_actor::Delivery;
use quorate_actor::remote::{Listener, Network, Pending, Stream};

use crate::remote::*;

/// Panics when it is to dial `trap:1`.
struct Trapped(World);

impl Network for Trapped {
    fn connect(&self, node: &str) -> Pending<'static, Box<dyn Stream>> {
        assert_ne!(node, "trap:1");
        self.0.connect(node)
    }

    fn listen(&self, address: &str) -> Pending<'static, Box<dyn Listener>> {
        self.0.listen(address)
    }
}

#[test]
fn a_panic_in_an_endpoint_does_not_close_the_node() {
    with_two_nodes(async |world, a, _| {
        let c = start(world.node("c:1").network(Trapped(world.clone()))).await;
        assert_eq!(ping(&echo_on(&c, "trap:1")).await, Err(SendError::Unreachable.into()));
        ping(&echo_on(&c, "b:1")).await.unwrap();
        ping(&echo_on(&a, "c:1")).await.unwrap();
    });
}

#[test]
fn a_delivery_that_panics_while_it_waits_does_not_hold_up_the_next() {
    with_two_nodes(async |_, a, b| {
        let mut lost = dead_letters(&b);
        let _serving = b.serve("trap", |_, _| Delivery::pending(async { panic!("out of order") })).unwrap();
        for number in 0..3 {
            a.address("b:1", "trap").tell(Note::Number(number)).await.unwrap();
        }
        assert_eq!(lost.expect_many(3).await, vec![("trap".to_owned(), SendError::Refused); 3]);
        assert_eq!((b.peers()[0].parked_bytes, b.statistics().connections), (0, 1));
    });
}
