//! Random valid systems with random inputs, on which every runner is compared with the reference.

use std::collections::BTreeSet;
use std::sync::Arc;

use fastrand::Rng;
use quorate_grid::schema::{LinkKind, Schema};
use quorate_grid::{Builder, Contact, Limits, Port, Runner, Signals, State, StaticSystem};

/// What all contacts carry: a number, and how often it may still be fed back. That makes every cycle end.
pub(crate) type Item = (u32, u8);

type Probe = Arc<dyn Fn() + Send + Sync>;

/// How deep inner systems lie in each other.
const DEPTH_MAX: usize = 3;

/// How many steps a system has before no more inner systems, cycles or nested runs begin. It keeps tests short.
const STEPS_MAX: usize = 30;

/// The [load](End::load) above which signals are not multiplied any further. It keeps tests short too.
const LOAD_MAX: usize = 6;

/// A system and signals for it. The same seed gives the same case.
pub(crate) struct Case {
    pub(crate) system: StaticSystem,
    /// In the order of sending.
    pub(crate) signals: Vec<(Port<Item>, Item)>,
    /// The paths of the inner systems, at any depth, that share no state with a system around them.
    pub(crate) detachable: Vec<String>,
}

impl Case {
    pub(crate) fn new(seed: u64) -> Self {
        Self::with_probe(seed, None)
    }

    /// The first link out of each input calls `probe`.
    pub(crate) fn with_probe(seed: u64, probe: Option<Probe>) -> Self {
        Self::wired(seed, probe, Sharing::Usual)
    }

    /// Few links have a state in common, and signals come in rows on one port.
    pub(crate) fn for_batches(seed: u64) -> Self {
        let (case, mut rng) = (Self::wired(seed, None, Sharing::Rare), Rng::with_seed(seed));
        let ports = case.signals.iter().take(2).flat_map(|(port, item)| vec![*port; 10 + item.0 as usize % 50]);
        Self { signals: ports.map(|port| (port, (rng.u32(..), rng.u8(..3)))).collect(), ..case }
    }

    fn wired(seed: u64, probe: Option<Probe>, sharing: Sharing) -> Self {
        let builder = Builder::new("random");
        let (rng, scopes) = (Rng::with_seed(seed), Vec::new());
        let mut wirer = Wirer { builder: &builder, rng, probe, sharing, scopes, names: 0, steps: 0 };
        let inputs = if wirer.one_in(8) { wirer.pipelines() } else { wirer.system("", wirer.inputs(), Vec::new()).0 };
        let (inputs, mut rng) = (Vec::from_iter(inputs.iter().map(|input| input.port())), wirer.rng);
        if rng.u8(..5) == 0 {
            let (ticks, signals) = (rng.usize(1..12), rng.usize(0..5));
            let (ticks_max, signals_max) = [(ticks, 1_000), (1_000, signals), (ticks, signals)][rng.usize(..3)];
            builder.limits(Limits { ticks_max, signals_max });
        } else if wirer.sharing == Sharing::Rare {
            // Fan-outs in a cycle grow too fast for so many inputs. A low limit also makes batches split more often.
            builder.limits(Limits { ticks_max: 1_000, signals_max: 100 });
        }
        let system = builder.build().unwrap_or_else(|faults| panic!("seed {seed}: {faults}"));
        let signals = (0..rng.usize(1..32)).map(|_| (inputs[rng.usize(..inputs.len())], (rng.u32(..), rng.u8(..3))));
        Self { signals: signals.collect(), detachable: detachable(system.schema()), system }
    }

    /// All signals as one list.
    pub(crate) fn inputs(&self) -> Signals {
        list(&self.signals)
    }

    /// The reference runner's outputs, as `Debug` prints them.
    pub(crate) fn expected(&self) -> String {
        format!("{:?}", Runner::new(&self.system).run(self.inputs()))
    }
}

/// How many seeds a property is tried with. `GRID_SEEDS=20000` makes a long run.
pub(crate) fn seeds(usual: u64) -> u64 {
    std::env::var("GRID_SEEDS").map_or(usual, |seeds| seeds.parse().unwrap())
}

pub(crate) fn list(signals: &[(Port<Item>, Item)]) -> Signals {
    let mut list = Signals::new();
    signals.iter().for_each(|(port, item)| list.push(*port, *item));
    list
}

fn detachable(schema: &Schema) -> Vec<String> {
    let mut tied = BTreeSet::new();
    for state in &schema.states {
        for user in state.shared_with.iter().filter_map(|path| schema.system(path)) {
            tied.extend(schema.outwards(user).take_while(|system| *system != state.system));
        }
    }
    (1..schema.systems.len()).filter(|it| !tied.contains(it)).map(|it| schema.systems[it].path.clone()).collect()
}

/// The result depends on the order of all that has been mixed in.
fn mix(first: u32, second: u32) -> u32 {
    (first.rotate_left(13) ^ second).wrapping_mul(0x9E37_79B1).rotate_left(11)
}

fn stir(state: &mut u32, (number, rounds): Item) -> Item {
    *state = mix(*state, number);
    (*state, rounds)
}

/// A contact that links can lead out of.
#[derive(Clone, Copy)]
struct End<'b> {
    contact: Contact<'b, Item>,
    /// About how many signals it gets for one input signal.
    load: usize,
}

/// A system that is being wired.
struct Scope<'b> {
    path: String,
    /// The states that it may use, each with the length of its owner's path.
    states: Vec<(State<'b, u32>, usize)>,
    /// Whether it is a subsystem, which can have a host of its own.
    crosses: bool,
}

/// How often links use the same state.
#[derive(PartialEq)]
enum Sharing {
    Usual,
    Rare,
}

struct Wirer<'b> {
    builder: &'b Builder,
    rng: Rng,
    probe: Option<Probe>,
    sharing: Sharing,
    /// The outermost first.
    scopes: Vec<Scope<'b>>,
    names: usize,
    steps: usize,
}

impl<'b> Wirer<'b> {
    fn one_in(&mut self, count: usize) -> bool {
        self.rng.usize(..count) == 0
    }

    fn name(&mut self, kind: &str) -> String {
        self.names += 1;
        format!("{kind}{}", self.names)
    }

    fn contact(&mut self, kind: &str) -> Contact<'b, Item> {
        self.builder.contact(&self.name(kind))
    }

    fn input(&mut self) -> Contact<'b, Item> {
        let input = self.builder.input(&self.name("in"));
        let input = self.marked(input);
        let input = if self.scopes.last().unwrap().crosses { input.keyed_by(|item| item.0 % 5) } else { input };
        if let Some(probe) = self.probe.clone().filter(|_| self.scopes.len() == 1) {
            input.for_each(move |_| probe());
        }
        input
    }

    fn output(&mut self) -> Contact<'b, Item> {
        let output = self.builder.output(&self.name("out"));
        self.marked(output)
    }

    fn marked(&self, contact: Contact<'b, Item>) -> Contact<'b, Item> {
        if self.scopes.last().unwrap().crosses { contact.crosses() } else { contact }
    }

    fn has_states(&self) -> bool {
        !self.scopes.last().unwrap().states.is_empty()
    }

    fn state(&mut self) -> State<'b, u32> {
        if self.sharing == Sharing::Rare && !self.one_in(5) {
            return self.builder.state(&self.name("state"), self.rng.u32(..)).portable();
        }
        let states = &self.scopes.last().unwrap().states;
        states[self.rng.usize(..states.len())].0
    }

    /// The loads of the outermost system's inputs.
    fn inputs(&self) -> Vec<usize> {
        vec![1; self.rng.clone().usize(1..=3)]
    }

    fn enter(&mut self, path: &str, mut states: Vec<(State<'b, u32>, usize)>, own: usize) {
        let crosses = path.is_empty() || states.is_empty() && !self.one_in(5);
        let state = |_| (self.builder.state(&self.name("state"), self.rng.u32(..)).portable(), path.len());
        states.extend((0..own).map(state));
        self.scopes.push(Scope { path: path.to_owned(), states, crosses });
    }

    /// Lines without branches, which may have states in common.
    fn pipelines(&mut self) -> Vec<Contact<'b, Item>> {
        self.enter("", Vec::new(), 4);
        let inputs = Vec::from_iter(self.inputs().iter().map(|_| self.input()));
        let output = self.output();
        for input in &inputs {
            (0..self.rng.usize(..6)).fold(*input, |contact, _| self.simple(contact)).to(output);
        }
        inputs
    }

    /// Wires the current system, with one input for each load. Returns its inputs and its outputs.
    fn system(
        &mut self,
        path: &str,
        loads: Vec<usize>,
        shared: Vec<(State<'b, u32>, usize)>,
    ) -> (Vec<Contact<'b, Item>>, Vec<End<'b>>) {
        let own = if !path.is_empty() && self.one_in(3) { 0 } else { self.rng.usize(1..=3) };
        self.enter(path, shared, own);
        let input = |load| End { contact: self.input(), load };
        let mut open: Vec<_> = loads.into_iter().map(input).collect();
        let (inputs, mut used) = (open.iter().map(|input| input.contact).collect(), Vec::new());
        for _ in 0..self.rng.usize(1..if path.is_empty() { 12 } else { 5 }) {
            let from = self.pick(&mut open, &mut used);
            match self.rng.u8(..10) {
                0 => {
                    let other = self.pick(&mut open, &mut used);
                    open.push(self.merge(&[from, other]));
                }
                1 => open.extend(self.switch(from)),
                2 if self.has_room_for_inner() => {
                    let other = self.pick(&mut open, &mut used);
                    open.extend(self.inner(&[from, other]));
                }
                3 if !open.is_empty() && self.has_states() => {
                    from.contact.update(self.state(), |state, item| _ = stir(state, item))
                }
                _ => open.push(self.step(from)),
            }
        }
        if self.one_in(3) {
            open.push(self.handler());
        }
        let outputs = self.outputs(open);
        self.scopes.pop();
        (inputs, outputs)
    }

    /// Mostly a contact without a link so far. Otherwise, this makes a fan-out.
    fn pick(&mut self, open: &mut Vec<End<'b>>, used: &mut Vec<End<'b>>) -> End<'b> {
        if open.is_empty() || !used.is_empty() && self.one_in(4) {
            return used[self.rng.usize(..used.len())];
        }
        used.push(open.swap_remove(self.rng.usize(..open.len())));
        used[used.len() - 1]
    }

    fn outputs(&mut self, open: Vec<End<'b>>) -> Vec<End<'b>> {
        let output = |_| End { contact: self.output(), load: 0 };
        let count = open.len().min(3);
        let mut outputs: Vec<_> = (0..count).map(output).collect();
        for (position, end) in open.into_iter().enumerate() {
            end.contact.to(outputs[position % count].contact);
            outputs[position % count].load += end.load;
        }
        outputs
    }

    /// Nothing behind it can fail in the same system, which would be a cycle.
    fn handler(&mut self) -> End<'b> {
        let digest = |text: String| text.bytes().map(u32::from).fold(0, mix);
        let errors = self.builder.errors().map(move |error| (digest(error.to_string()), 0));
        let is_plain = self.one_in(3) || !self.has_states();
        End { contact: if is_plain { errors } else { errors.map_with(self.state(), stir) }, load: 1 }
    }

    /// A link that can be part of a pipeline.
    fn simple(&mut self, from: Contact<'b, Item>) -> Contact<'b, Item> {
        let salt = self.rng.u32(..);
        match self.rng.u8(..if self.has_states() { 8 } else { 4 }) {
            0 | 1 => from.map(move |(number, rounds)| (mix(number, salt), rounds)),
            2 => from.filter(move |item| !mix(item.0, salt).is_multiple_of(4)),
            3 => from.delay(),
            4 => from.filter_map_with(self.state(), |state, item| Some(stir(state, item)).filter(|it| it.0 % 4 > 0)),
            _ => from.map_with(self.state(), stir),
        }
    }

    /// Anything with one way in and one way out.
    fn step(&mut self, from: End<'b>) -> End<'b> {
        self.steps += 1;
        let (End { contact, load }, salt) = (from, self.rng.u32(..));
        let (has_room, is_light) = (self.steps < STEPS_MAX, load <= LOAD_MAX);
        let spread = move |(number, rounds): Item| (0..number % 4).map(move |it| (mix(number, salt ^ it), rounds));
        let risk = move |item: Item| if mix(item.0, salt).is_multiple_of(4) { Err(item.0) } else { Ok(item) };
        match self.rng.u8(..16) {
            0 if is_light => End { contact: contact.flat_map(spread), load: 2 * load },
            1 if is_light && self.has_states() => {
                let contact = contact.flat_map_with(self.state(), move |state, item| spread(stir(state, item)));
                End { contact, load: 2 * load }
            }
            2 if is_light && has_room => self.cycle(from),
            3 if is_light && has_room => {
                let sides = [self.chain(from), self.chain(from)];
                self.merge(&sides)
            }
            4 if has_room => {
                let start = self.contact("start");
                let stop = self.chain(End { contact: start, load });
                End { contact: contact.nested(start, stop.contact), ..stop }
            }
            5..=7 if self.has_room_for_inner() => {
                let outputs = self.inner(&[from]);
                if let [only] = outputs[..] { only } else { self.merge(&outputs) }
            }
            8 | 9 => End { contact: contact.try_map(risk), load },
            _ => End { contact: self.simple(contact), load },
        }
    }

    fn chain(&mut self, from: End<'b>) -> End<'b> {
        (0..self.rng.usize(1..=3)).fold(from, |end, _| self.step(end))
    }

    fn merge(&mut self, ends: &[End<'b>]) -> End<'b> {
        let contact = self.contact("merged");
        ends.iter().for_each(|end| end.contact.to(contact));
        End { contact, load: ends.iter().map(|end| end.load).sum() }
    }

    fn switch(&mut self, from: End<'b>) -> [End<'b>; 3] {
        let sides = [(); 3].map(|()| self.contact("side"));
        from.contact.switch().when(|it| it.0 % 3 == 0, sides[0]).when(|it| it.0 % 2 == 0, sides[1]).otherwise(sides[2]);
        sides.map(|contact| End { contact, load: from.load })
    }

    fn cycle(&mut self, from: End<'b>) -> End<'b> {
        let [head, again, exit] = ["head", "again", "exit"].map(|kind| self.contact(kind));
        from.contact.to(head);
        let tail = self.chain(End { contact: head, load: 3 * from.load });
        tail.contact.switch().when(|item| item.1 > 0, again).otherwise(exit);
        again.map(|(number, rounds)| (number, rounds - 1)).feed_back(head);
        End { contact: exit, ..tail }
    }

    fn has_room_for_inner(&self) -> bool {
        self.scopes.len() <= DEPTH_MAX && self.steps < STEPS_MAX
    }

    /// An inner system with an input for each source. Returns its outputs.
    fn inner(&mut self, sources: &[End<'b>]) -> Vec<End<'b>> {
        let (name, shares) = (self.name("inner"), self.one_in(3));
        let around = self.scopes.last().unwrap();
        let path = format!("{}/{name}", around.path);
        let shared = around.states.iter().filter(|_| shares);
        let shared = shared.map(|(state, owner)| (state.shared_with(&path[owner + 1..]), *owner)).collect();
        let loads = sources.iter().map(|source| source.load).collect();
        let (inputs, outputs) = self.builder.inner(&name, |_| self.system(&path, loads, shared));
        sources.iter().zip(inputs).for_each(|(source, input)| source.contact.to(input));
        outputs
    }
}

#[test]
fn a_batch_equals_sending_one_by_one() {
    for seed in 0..300 {
        let case = Case::new(seed);
        let [mut batched, mut single, mut traced] = [(); 3].map(|()| Runner::new(&case.system));
        let expected = format!("{:?}", batched.run(case.inputs()));
        let mut outputs = Signals::new();
        case.signals.iter().for_each(|(port, item)| outputs.append(single.send(*port, *item)));
        assert_eq!((format!("{outputs:?}"), single.counts()), (expected.clone(), batched.counts()), "seed {seed}");
        // Only a trace takes a pipeline tick by tick.
        let mut outputs = Signals::new();
        case.signals.iter().for_each(|(port, item)| outputs.append(traced.trace(*port, *item).0));
        assert_eq!((format!("{outputs:?}"), traced.counts()), (expected, batched.counts()), "seed {seed}");
    }
}

/// Otherwise, a property could hold because nothing tries it.
#[test]
fn the_first_seeds_have_each_feature() {
    let cases: Vec<_> = (0..100).map(|seed| (Case::new(seed), Case::new(seed).expected())).collect();
    let count = |has: &dyn Fn(&Case, &Schema, &str) -> bool| {
        cases.iter().filter(|(case, outputs)| has(case, case.system.schema(), outputs)).count()
    };
    let counts = [
        count(&|case, _, _| !case.detachable.is_empty()),
        count(&|case, schema, _| case.detachable.len() + 1 < schema.systems.len()),
        count(&|_, schema, _| schema.outwards(schema.systems.len() - 1).count() > DEPTH_MAX),
        count(&|_, schema, _| schema.links.iter().any(|link| link.label == "feed_back")),
        count(&|_, schema, _| schema.links.iter().any(|link| matches!(link.kind, LinkKind::Nested { .. }))),
        count(&|_, schema, _| schema.links.iter().any(|link| link.kind == LinkKind::Try && link.to[1] != 0)),
        count(&|_, _, outputs| outputs.contains("ticks")),
        count(&|_, _, outputs| outputs.contains("signals at once")),
    ];
    assert!(counts.iter().all(|count| *count >= 2), "{counts:?}");
}
