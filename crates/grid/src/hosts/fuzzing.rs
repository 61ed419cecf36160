//! The body of the fuzz target `grid`, here because it needs the private decoders.

use std::sync::{Arc, LazyLock};

use super::image::Image;
use super::items::Piece;
use super::messages::{Body, Data, Frame, Generation, Open, Progress, Route, Routers, SessionId};
use super::part::Part;
use crate::Descriptor;
use crate::build::Builder;
use crate::codec::from_message_pack;
use crate::codec::packed::Packed;
use crate::deployment::{BuildId, Discards, Layout, OnDeath, Plan, Spread, instance_name};
use crate::picture::{Counters, Picture};
use crate::schema::Schema;
use crate::system::StaticSystem;

/// The subsystem under test, and the one in it.
const MIDDLE: &str = "/middle";
const LEAF: &str = "/middle/leaf";

/// How many instances of the leaf a script can ask for.
const INSTANCES: usize = 3;

static SYSTEM: LazyLock<StaticSystem> = LazyLock::new(|| {
    let system = Builder::new("fuzzed");
    let middle = system.inner("middle", |system| {
        let leaf = system.inner("leaf", |system| {
            let input = system.input::<u8>("in").crosses();
            let output = system.output::<u8>("out").crosses();
            input.keyed_by(|it| *it).to(output);
            (input, output)
        });
        let input = system.input::<u8>("in").crosses();
        let output = system.output::<u8>("out").crosses();
        let last = system.state("last", 0).portable();
        input.flat_map(|it| 0..it % 4).through(leaf).map_with(last, std::mem::replace).to(output);
        (input, output)
    });
    system.input("in").crosses().through(middle).to(system.output("out").crosses());
    system.build().expect("it is valid")
});

/// Reads the bytes as a descriptor, as a schema, and as a script for the neighbours of a subsystem. Panics unless
/// whatever can be read can also be used, and is written and read again unchanged.
pub fn check_bytes(bytes: &[u8]) {
    if let Ok(descriptor) = Descriptor::parse(&String::from_utf8_lossy(bytes)) {
        assert_eq!(Descriptor::parse(&descriptor.to_string()).as_ref(), Ok(&descriptor));
        plan(SYSTEM.schema(), &descriptor);
    }
    if let Ok(schema) = quorate_json::from_slice(bytes) {
        check_schema(&schema);
    }
    let mut script = Script(bytes);
    let mut subject = Subject::start(None).expect("it has no image");
    while !script.0.is_empty() {
        subject.step(&mut script);
    }
}

fn check_schema(schema: &Schema) {
    let text = serde_json::to_string(schema).expect("it is plain data");
    assert_eq!(quorate_json::from_str(&text).ok().as_ref(), Some(schema));
    let counters = Counters::new(schema, &vec![1; schema.contacts.len()]);
    drop(counters.prometheus(&schema.name));
    // A few are enough, and all would take quadratic time.
    for (system, depth) in schema.systems.iter().take(3).flat_map(|system| [(system, 0), (system, 9)]) {
        let picture = Picture::new(schema, &system.path, depth).expect("it is valid").with_counters(&counters);
        drop((picture.dot(), picture.mermaid(), picture.svg(), picture.json()));
    }
    let descriptor = Descriptor::new(2, "a", OnDeath::Wait);
    plan(schema, &descriptor);
    plan(schema, &descriptor.allow_builds([SYSTEM.schema(), schema].map(BuildId::of)));
}

/// Plans the change to this deployment, and away from it.
fn plan(schema: &Schema, descriptor: &Descriptor) {
    let [earlier, later] = [1, u64::MAX].map(|version| Descriptor::new(version, "a", OnDeath::Wait));
    let to = Plan::between((SYSTEM.schema(), Some(&earlier)), (schema, descriptor));
    let away = Plan::between((schema, Some(descriptor)), (SYSTEM.schema(), &later));
    to.iter().chain(&away).for_each(|plan| drop(plan.to_string()));
}

/// It has zeros after its end.
struct Script<'a>(&'a [u8]);

impl<'a> Script<'a> {
    fn byte(&mut self) -> u8 {
        self.0.split_off_first().copied().unwrap_or(0)
    }

    /// A small one, or one of the largest.
    fn number(&mut self) -> u64 {
        i64::from(self.byte().cast_signed()).cast_unsigned()
    }

    fn bytes(&mut self) -> &'a [u8] {
        let len = usize::from(self.byte()).min(self.0.len());
        self.0.split_off(..len).unwrap_or_default()
    }

    fn progress(&mut self) -> Progress {
        let read = self.number();
        let flags = self.byte();
        Progress { read, is_settled: flags & 1 > 0, is_replaying: flags & 2 > 0, is_saved: flags & 4 > 0 }
    }

    fn data(&mut self) -> Body {
        let number = self.number();
        let released = self.number();
        let progress = self.progress();
        let flags = self.byte();
        let credit = self.number();
        let bytes = self.bytes().to_vec().into();
        Body::Data(Data {
            number,
            bytes,
            pieces: if flags & 16 > 0 { self.pieces() } else { Vec::new() },
            credit,
            released,
            progress,
            is_closing: flags & 1 > 0,
            is_ping: flags & 2 > 0,
            is_recovering: flags & 4 > 0,
            digest_since: (flags & 8 > 0).then_some(released),
        })
    }

    fn pieces(&mut self) -> Vec<Piece> {
        let values = Vec::from_iter(self.bytes().iter().map(|byte| u64::from(*byte) << (byte % 64)));
        let packed = Packed::of(self.byte().into(), &values).expect("they are integers");
        vec![Piece::Packed(packed), Piece::Items(self.bytes().to_vec().into())]
    }

    /// Replaces a piece of an encoding. A fuzzer could not make a whole one from nothing.
    fn damage(&mut self, bytes: &mut Vec<u8>) {
        let start = usize::from(u16::from_le_bytes([self.byte(), self.byte()])) % bytes.len();
        let end = bytes.len().min(start + usize::from(self.byte()));
        bytes.splice(start..end, self.bytes().iter().copied());
    }
}

/// The subsystem, with what its neighbours must know to be heard.
struct Subject {
    part: Part,
    caller: SessionId,
    /// The last session that it has asked each instance for.
    callees: [SessionId; INSTANCES],
}

impl Subject {
    fn start(image: Option<Image>) -> Option<Self> {
        let layout = Arc::new(Layout::new(SYSTEM.schema()));
        let subsystem = (layout.subsystem(MIDDLE)?, MIDDLE);
        let part = Part::new((&SYSTEM, layout), subsystem, Generation::default(), image, &Discards::default()).ok()?;
        let mut subject = Self { part, caller: SessionId::default(), callees: Default::default() };
        subject.configure(1, Spread::RoundRobin, None);
        subject.work();
        Some(subject)
    }

    fn configure(&mut self, instances: usize, spread: Spread, snapshot_every_ticks: Option<u64>) {
        let route = || Route { generation: Generation::default(), node: String::new() };
        let routers = Routers::from_iter((0..instances).map(|number| (instance_name(LEAF, number), route())));
        let descriptor = Descriptor::new(1, "a", OnDeath::Wait);
        let descriptor = descriptor.instances(LEAF, vec!["a"; instances], spread, OnDeath::Wait);
        self.part.configure(&routers, |path| descriptor.place_of(path), snapshot_every_ticks);
    }

    fn step(&mut self, script: &mut Script<'_>) {
        let step = script.byte();
        let instance = usize::from(step >> 4 & 7) % INSTANCES;
        let is_marked = step >= 128;
        match step % 8 {
            kind @ 0..=3 => {
                let frame = self.frame(kind, instance, script);
                let mut bytes = rmp_serde::to_vec_named(&frame).expect("it is plain data");
                if is_marked {
                    script.damage(&mut bytes);
                }
                from_message_pack(&bytes).into_iter().for_each(|frame| self.part.receive(String::new(), frame));
            }
            4 => self.part.tick(),
            5 => {
                let spread = if is_marked { Spread::Key } else { Spread::RoundRobin };
                self.configure(instance + 1, spread, script.number().checked_sub(1));
            }
            6 => {
                if let Some(snapshot) = self.part.take_snapshot().expect("its state can be encoded") {
                    self.part.saved(snapshot.image.chain);
                }
            }
            _ if self.part.is_idle() => self.restart(is_marked.then_some(script)),
            _ => {}
        }
        self.work();
    }

    fn frame(&mut self, kind: u8, instance: usize, script: &mut Script<'_>) -> Frame {
        let contacts = |path| vec![path, "/$unhandled".to_owned(), "/unknown".to_owned()];
        let body = match kind {
            0 => {
                self.caller.attempt += 1;
                let lineage = (Generation::default(), script.number());
                let oldest = script.number();
                let read = script.number();
                Body::Open(Open {
                    lineage,
                    oldest,
                    read,
                    contacts: contacts(format!("{MIDDLE}/in")),
                    ..Open::default()
                })
            }
            2 => Body::Opened {
                progress: script.progress(),
                contacts: contacts(format!("{LEAF}/out")),
                digest: None,
                reads_pieces: true,
            },
            _ => script.data(),
        };
        let (from, session) =
            if kind < 2 { ("/".into(), self.caller) } else { (instance_name(LEAF, instance), self.callees[instance]) };
        Frame { from, to: (MIDDLE.into(), Generation::default()), session, body }
    }

    /// Goes on from its image, which the script may damage.
    fn restart(&mut self, script: Option<&mut Script<'_>>) {
        let mut bytes = self.part.capture().and_then(|image| image.encode()).expect("its state can be encoded");
        script.into_iter().for_each(|script| script.damage(&mut bytes));
        if let Some(next) = Image::decode(&bytes).ok().and_then(|image| Self::start(Some(image))) {
            *self = next;
        }
    }

    fn work(&mut self) {
        for (_, frame) in self.part.work(|| false) {
            if let Some(instance) = (0..INSTANCES).find(|it| instance_name(LEAF, *it) == frame.to.0) {
                self.callees[instance] = frame.session;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn seed(name: &str) -> Vec<u8> {
        fs::read(format!("{}/../../testing/fuzz/seeds/grid/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    }

    /// Otherwise the fuzzer would begin far from anything of interest.
    #[test]
    fn the_seeds_get_past_the_decoders() {
        if std::env::var_os("UPDATE").is_some() {
            let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../testing/fuzz/seeds/grid/schema");
            fs::write(path, serde_json::to_string(SYSTEM.schema()).unwrap()).unwrap();
        }
        quorate_json::from_slice::<Schema>(&seed("schema")).unwrap();
        for name in ["hcl", "json"] {
            assert_eq!(Descriptor::parse(str::from_utf8(&seed(name)).unwrap()).err(), None);
        }
        let bytes = seed("script");
        let mut subject = Subject::start(None).unwrap();
        let mut most = 0;
        let mut script = Script(&bytes);
        let output = SYSTEM.schema().contact("/middle/leaf/out").unwrap();
        while !script.0.is_empty() {
            subject.step(&mut script);
            most = most.max(subject.part.reading().counts[output]);
        }
        assert_eq!(most, 2);
    }

    /// `GRID_SEEDS=100000` makes a long run.
    #[test]
    fn damaged_seeds_do_no_harm() {
        let seeds = ["hcl", "json", "schema", "script", "script", "script"].map(seed);
        for number in 0..std::env::var("GRID_SEEDS").map_or(300, |seeds| seeds.parse().unwrap()) {
            let mut rng = fastrand::Rng::with_seed(number);
            let mut bytes = seeds[number as usize % seeds.len()].clone();
            for _ in 0..rng.usize(1..4) {
                let at = rng.usize(..bytes.len());
                let other = rng.usize(..bytes.len());
                match rng.u8(..6) {
                    0 => bytes[at] = rng.u8(..),
                    1 => bytes[at] = [0, 1, 2, 0x7f, 0xfe, 0xff][rng.usize(..6)],
                    2 => bytes[at] = bytes[other],
                    3 => drop(
                        bytes.splice(at..at, bytes[other..].iter().take(rng.usize(..20)).copied().collect::<Vec<_>>()),
                    ),
                    _ => {
                        // Only this leaves JSON valid, and changes its positions.
                        let digit = bytes[at..].iter_mut().find(|it| it.is_ascii_digit());
                        digit.into_iter().for_each(|digit| *digit = rng.u8(b'0'..=b'7'));
                    }
                }
            }
            assert!(std::panic::catch_unwind(|| check_bytes(&bytes)).is_ok(), "seed {number}");
        }
    }

    /// Numbers in an image used to be trusted. They could overflow, or lead beyond the end of the kept items.
    #[test]
    fn each_byte_of_an_image_may_be_damaged() {
        let script = seed("script");
        // The seed has its restart in this step, with room for a damage.
        let at = script.windows(5).position(|it| it == [0x87, 0, 0, 0, 0]).unwrap();
        let largest = [0xcf, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
        for (start, piece) in (0..600_u16).flat_map(|start| [(start, &largest[..]), (start, &[0x7f])]) {
            let step = [&start.to_le_bytes()[..], &[1, piece.len() as u8], piece].concat();
            check_bytes(&[&script[..=at], &step, &script[at + 5..]].concat());
        }
    }

    #[test]
    fn a_caller_cannot_make_the_numbers_of_calls_overflow() {
        let met = [2, 0, 1];
        let open = [0, 1, 0xff, 0xff];
        let data = [1, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0];
        check_bytes(&[&met[..], &open, &data].concat());
    }
}
