//! Pictures and counters. The texts are in `tests/pictures`; `UPDATE=1` rewrites them.

use std::path::Path;
use std::time::Duration;

use quorate_grid::picture::{Counters, Picture, PictureError};
use quorate_grid::schema::Schema;
use quorate_grid::{Builder, Runner, Signals, StaticSystem};

fn settle(file: &str, text: &str) {
    quorate_transcript::settle(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/pictures").join(file), text);
}

fn settle_all(name: &str, picture: &Picture) {
    settle(&format!("{name}.dot"), &picture.dot());
    settle(&format!("{name}.mmd"), &picture.mermaid());
    settle(&format!("{name}.svg"), &picture.svg().unwrap());
    settle(&format!("{name}.json"), &picture.json());
}

/// It has each kind of node and edge, and two levels of inner systems.
fn countdown() -> StaticSystem {
    let system = Builder::new("countdown");
    let (lines, done) = (system.input::<&str>("lines"), system.output("done"));
    let seen = system.state("seen", 0_u32).shared_with("parser/digits");
    let parser = system.inner("parser", |system| {
        let (text, numbers) = (system.input::<&str>("text"), system.output("numbers"));
        let digits = system.inner("digits", |system| {
            let (word, number) = (system.input::<&str>("word"), system.output("number"));
            word.update(seen, |seen, _| *seen += 1);
            word.try_map(str::parse::<u32>).to(number);
            system.errors().discard();
            (word, number)
        });
        text.flat_map(str::split_whitespace).through(digits).try_map(u8::try_from).to(numbers);
        (text, numbers)
    });
    let (start, zero, more) = (system.contact::<u8>("start"), system.contact("zero"), system.contact("more"));
    start.switch().when(|it| *it == 0, zero).otherwise(more);
    more.map(|it| it - 1).labelled("decrement").feed_back(start);
    lines.through(parser).nested(start, zero).zip_with(seen).to(done);
    system.build().unwrap()
}

fn counters_of(system: &StaticSystem) -> Counters {
    let mut runner = Runner::new(system);
    let before = Counters::new(system.schema(), runner.counts());
    runner.run(Signals::of(system.port("/lines").unwrap(), ["3 x y", "250 300"]));
    let mut counters = Counters::new(system.schema(), runner.counts()).with_rates(&before, Duration::from_millis(200));
    let parser = counters.systems.get_mut("/parser").unwrap();
    (parser.queue_len, parser.mean_tick_seconds, parser.host) = (Some(7), Some(0.000_012_5), Some("alpha".into()));
    counters
}

#[test]
fn a_stored_system_is_drawn_with_its_counters() {
    let system = countdown();
    let schema: Schema = quorate_json::from_str(&serde_json::to_string(system.schema()).unwrap()).unwrap();
    let counters: Counters = quorate_json::from_str(&serde_json::to_string(&counters_of(&system)).unwrap()).unwrap();
    settle_all("open", &Picture::new(&schema, "/", 1).unwrap().with_counters(&counters));
    settle("closed.dot", &Picture::new(&schema, "/", 0).unwrap().with_counters(&counters).dot());
    settle("counters.prom", &counters.prometheus("countdown"));
}

#[test]
fn an_inner_system_is_drawn_with_what_it_uses_outside() {
    settle("inner.dot", &Picture::new(countdown().schema(), "/parser", usize::MAX).unwrap().dot());
}

#[test]
fn names_are_escaped() {
    const HOSTILE: &str = "\"]) <b>&amp; `*a*` %%{x}%% #1; \\N\n\u{1b}|日本\\";
    let system = Builder::new(HOSTILE);
    system.input::<Vec<&str>>("in").map(|it| it.len()).labelled(HOSTILE).discard();
    let mut schema = system.build().unwrap().schema().clone();
    schema.contacts[1].path = HOSTILE.into();
    let mut counters = Counters::new(&schema, &[0, 1, 1]);
    counters.systems.get_mut("/").unwrap().host = Some(HOSTILE.into());
    settle_all("escaped", &Picture::new(&schema, "/", 0).unwrap().with_counters(&counters));
    settle("escaped.prom", &counters.prometheus(HOSTILE));
}

#[test]
fn what_cannot_be_drawn_is_an_error() {
    let mut schema = countdown().schema().clone();
    assert_eq!(Picture::new(&schema, "/lines", 0).unwrap_err(), PictureError::NoSuchSystem("/lines".into()));
    schema.links.extend(vec![schema.links.last().unwrap().clone(); 1_000]);
    assert!(matches!(Picture::new(&schema, "/", 0).unwrap().svg(), Err(PictureError::TooLarge { .. })));
    schema.links[0].from = usize::MAX;
    assert!(matches!(Picture::new(&schema, "/", 0), Err(PictureError::Invalid(_))));
}

#[test]
fn an_empty_system_has_a_picture() {
    let system = Builder::new("empty").build().unwrap();
    assert!(Picture::new(system.schema(), "/", 0).unwrap().svg().unwrap().contains(">empty</text>"));
}

fn assert_boxes_do_not_overlap(svg: &str) {
    let numbers = |line: &str| Vec::from_iter(line.split('"').filter_map(|it| it.parse::<i64>().ok()));
    let boxes = Vec::from_iter(svg.lines().filter(|line| line.starts_with("<rect")).map(numbers));
    let (image, boxes) = boxes.split_first().unwrap();
    for (position, a) in boxes.iter().enumerate() {
        assert!((0..2).all(|axis| image[axis] < a[axis] && a[axis] + a[axis + 2] < image[axis] + image[axis + 2]));
        for b in &boxes[..position] {
            assert!((0..2).any(|axis| a[axis] + a[axis + 2] < b[axis] || b[axis] + b[axis + 2] < a[axis]), "{svg}");
        }
    }
}

/// A schema from outside need not pass the builder's check: it may have loops, double edges and links across systems.
#[test]
fn any_valid_schema_can_be_drawn_and_measured() {
    let (original, mut seed) = (countdown().schema().clone(), 1_u64);
    let mut below = |limit: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % limit
    };
    for _ in 0..200 {
        let (mut schema, contacts) = (original.clone(), original.contacts.len());
        for _ in 0..below(40) {
            let link = &mut schema.links[below(original.links.len())];
            link.to.iter_mut().for_each(|to| *to = below(contacts));
            (link.from, link.system) = (below(contacts), below(original.systems.len()));
        }
        let picture = Picture::new(&schema, &schema.systems[below(schema.systems.len())].path, below(3)).unwrap();
        assert_boxes_do_not_overlap(&picture.svg().unwrap());
        assert!(schema.distance(below(contacts), below(contacts)).is_none_or(|ticks| ticks < contacts));
    }
}

#[test]
fn there_is_no_rate_without_time_or_after_a_restart() {
    let system = countdown();
    let [few, many] = [1, 5].map(|count| Counters::new(system.schema(), &[0, count]));
    let rate = |now: &Counters, before, seconds| {
        now.clone().with_rates(before, Duration::from_secs(seconds)).contacts["/lines"].per_second
    };
    let none = Counters::default();
    assert_eq!(rate(&many, &few, 2), Some(2.0));
    assert_eq!([rate(&many, &few, 0), rate(&few, &many, 2), rate(&many, &none, 2)], [None; 3]);
}
