//! On actors, backpressure counts the bytes of types that declare no size.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::stream;
use quorate_grid::actors::Actors;
use quorate_grid::flow::{Inlet, Outlet};
use quorate_grid::{Builder, Port, Signals};
use tokio::time::timeout;

use crate::machines::{in_time, pass};

#[derive(Clone)]
enum Upload {
    /// It prints as so many KiB, without the memory.
    Sized(usize),
    Counted(Arc<AtomicUsize>),
    Linked(Arc<OnceLock<Upload>>),
    Unprintable,
}

impl fmt::Debug for Upload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sized(kib) => f.write_str(&"x".repeat(kib << 10)),
            Self::Counted(prints) => write!(f, "{}", prints.fetch_add(1, Relaxed)),
            Self::Linked(next) => write!(f, "({next:?})"),
            Self::Unprintable => panic!("on purpose"),
        }
    }
}

fn start(link: fn(Upload) -> Upload) -> (Port<Upload>, Inlet, Outlet) {
    let system = Builder::new("test");
    let input = system.input("in");
    input.map(link).to(system.output("out"));
    let input = input.port();
    let (inlet, outlet, _) = Actors::new(&system.build().unwrap()).start(&quorate_actor::System::new()).unwrap();
    (input, inlet, outlet)
}

#[tokio::test(start_paused = true)]
async fn an_unread_outlet_holds_up_large_values_of_any_type() {
    let patterns: [fn(usize) -> bool; 4] = [|_| true, |it| it >= 300, |it| it % 2 == 1, |it| it % 4 == 3];
    for (is_large, is_stream) in patterns.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let ((input, inlet, _outlet), mut taken_mib) = (start(|it| it), 0);
        let sizes = (0..2_000).map(|it| usize::from(is_large(it))).inspect(|mib| taken_mib += mib);
        let uploads = sizes.map(|mib| Upload::Sized(mib << 10));
        let send = async {
            if is_stream {
                return inlet.send_stream(input, stream::iter(uploads)).await.unwrap();
            }
            for upload in uploads {
                inlet.send(input, upload).await.unwrap();
            }
        };
        assert!(timeout(Duration::from_secs(5), send).await.is_err());
        assert!((16..100).contains(&taken_mib), "{taken_mib} MiB");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unread_outlet_holds_up_small_inputs_with_large_outputs() {
    static MADE_MIB: AtomicUsize = AtomicUsize::new(0);
    let (input, inlet, outlet) = start(|_| {
        MADE_MIB.fetch_add(1, Relaxed);
        Upload::Sized(1 << 10)
    });
    in_time(inlet.send_all(Signals::of(input, vec![Upload::Sized(0); 448]))).await.unwrap();
    pass(1_000).await;
    assert!(MADE_MIB.load(Relaxed) <= 64, "{MADE_MIB:?} MiB");
    drop(inlet);
    assert_eq!(in_time(outlet.collect()).await.unwrap().len(), 448);
}

#[tokio::test(start_paused = true)]
async fn small_values_are_rarely_printed() {
    let ((input, inlet, _), prints) = (start(|it| it), Arc::new(AtomicUsize::new(0)));
    inlet.send_all(Signals::of(input, vec![Upload::Counted(prints.clone()); 10_000])).await.unwrap();
    assert!(prints.load(Relaxed) < 500, "{prints:?}");
}

#[tokio::test(start_paused = true)]
async fn one_odd_value_does_not_hold_up_the_small_ones_after_it() {
    let cycle = Arc::new(OnceLock::new());
    cycle.set(Upload::Linked(cycle.clone())).unwrap();
    for first in [Upload::Sized(4 << 10), Upload::Linked(cycle), Upload::Unprintable] {
        let (input, inlet, _outlet) = start(|it| it);
        inlet.send(input, first).await.unwrap();
        in_time(inlet.send_all(Signals::of(input, vec![Upload::Sized(0); 400]))).await.unwrap();
        in_time(inlet.quiescent()).await.unwrap();
    }
}
