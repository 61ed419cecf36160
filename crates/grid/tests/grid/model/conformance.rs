//! What the tests and examples of SynapseGrid (9c5aea2) expect of graphs, ticks and order. Each test names its source.
//!
//! Where a source only builds or draws a graph, the expectation follows from SynapseGrid's rules. Its tests of
//! pictures, speed, Rx and remoting say nothing about the model, and are left out.

use quorate_grid::{Builder, Contact, Limits, Problem, Value};

use super::{NOTHING, Running};

type Ends<'b, T, U = T> = (Contact<'b, T>, Contact<'b, U>);

fn running_sum(sum: &mut i32, number: i32) -> i32 {
    *sum += number;
    *sum
}

/// `HelloWorldApp`: a link between two given contacts takes one tick.
#[test]
fn a_greeting() {
    let system = Builder::new("test");
    system.input::<&str>("name").fuse().map(|name| format!("Hello, {name}")).to(system.output("greeting"));
    assert_eq!(Running::new(system).trace("/name", "Ada"), [r#"0 /name "Ada""#, r#"1 /greeting "Hello, Ada""#]);
}

/// `SimpleExamplesTest`: a map, a flat map, and a state that lasts from one input to the next.
#[test]
fn a_length_words_and_a_count() {
    let system = Builder::new("test");
    let text = system.input::<&str>("text");
    text.map(str::len).to(system.output("length"));
    text.flat_map(str::split_whitespace).to(system.output("word"));
    text.map_with(system.state("count", 0), |count, _| running_sum(count, 1)).to(system.output("count"));
    let mut running = Running::new(system);
    assert_eq!(running.send("/text", "to be"), ["/length 5", r#"/word "to""#, r#"/word "be""#, "/count 1"]);
    assert_eq!(running.send_all("/text", ["", ""]), ["/length 0", "/count 2", "/length 0", "/count 3"]);
}

/// `Examples2`: all that the first link makes comes before what the second makes.
#[test]
fn words_come_before_letters() {
    let system = Builder::new("test");
    let text = system.input::<&str>("text");
    text.flat_map(str::split_whitespace).to(system.output("word"));
    text.flat_map(str::chars).to(system.output("letter"));
    let expected = [r#"/word "a""#, r#"/word "b""#, "/letter 'a'", "/letter ' '", "/letter 'b'"];
    assert_eq!(Running::new(system).send("/text", "a b"), expected);
}

/// `Examples4Test`: two inputs meet, and filters keep the order of the words.
#[test]
fn words_are_sorted_by_case() {
    let system = Builder::new("test");
    let words = system.input::<&str>("sentence").flat_map(str::split_whitespace).named("words");
    system.input("word").to(words);
    words.fuse().filter(|word| word.chars().all(char::is_uppercase)).to(system.output("upper"));
    words.fuse().filter(|word| word.chars().all(char::is_lowercase)).to(system.output("lower"));
    let mut running = Running::new(system);
    assert_eq!(
        running.send("/sentence", "Ask NASA ESA now"),
        [r#"/upper "NASA""#, r#"/upper "ESA""#, r#"/lower "now""#]
    );
    assert_eq!(running.send("/word", "UN"), [r#"/upper "UN""#]);
}

/// `IncTest`: a link reads what an earlier link of the same contact has written.
#[test]
fn a_count_and_a_sum_pass_their_thresholds() {
    let system = Builder::new("test");
    let (input, count, sum) = (system.input::<i32>("in"), system.state("count", 0), system.state("sum", 0));
    input.update(count, |count, _| *count += 1);
    input.read(count).filter(|count| *count > 10).to(system.output("count"));
    input.update(sum, |sum, it| *sum += it);
    input.read(sum).filter(|sum| *sum >= 45).to(system.output("sum"));
    let mut running = Running::new(system);
    assert_eq!(running.send_all("/in", 0..10), ["/sum 45"]);
    assert_eq!(running.send("/in", 0), ["/count 11", "/sum 45"]);
}

/// `TypedSystemConstructorTest`: the interface is a type, and the wiring is separate.
#[test]
fn two_inputs_are_copied_to_one_output() {
    struct Funnel<'b> {
        inputs: [Contact<'b, i32>; 2],
        output: Contact<'b, i32>,
    }
    let system = Builder::new("test");
    let funnel = Funnel { inputs: ["a", "b"].map(|name| system.input(name)), output: system.output("out") };
    funnel.inputs.into_iter().for_each(|input| input.to(funnel.output));
    let mut running = Running::new(system);
    assert_eq!([running.send("/a", 1), running.send("/b", 2)], [["/out 1"], ["/out 2"]]);
}

/// `SwitcherTest`: exactly one branch, although both conditions hold for a high level.
#[test]
fn a_level_is_high_medium_or_low() {
    let system = Builder::new("test");
    let [high, medium, low] = ["high", "medium", "low"].map(|name| system.output::<i32>(name));
    system.input("level").switch().when(|it| *it > 10, high).when(|it| *it > 3, medium).otherwise(low);
    assert_eq!(
        Running::new(system).send_all("/level", [11, 10, 4, 3]),
        ["/high 11", "/medium 10", "/medium 4", "/low 3"]
    );
}

/// `BlackBoxSwitcherSpec`: a function chooses the output.
#[test]
fn a_function_chooses_between_even_and_odd() {
    let system = Builder::new("test");
    let (even, odd) = system.input("in").map(|it: i32| if it % 2 == 0 { Ok(it) } else { Err(it) }).split();
    even.to(system.output("even"));
    odd.to(system.output("odd"));
    assert_eq!(Running::new(system).send_all("/in", [2, 5]), ["/even 2", "/odd 5"]);
}

/// `OrphanTest`: both ends of a gap are named, also in an inner system. Here the output behind the gap is named too.
#[test]
fn both_ends_of_a_gap_are_orphans() {
    fn gap(system: &Builder) -> Ends<'_, i32> {
        let (input, output) = (system.input("in"), system.output("out"));
        input.to(system.contact("before"));
        system.contact("after").to(output);
        (input, output)
    }
    let found =
        |system: Builder| Vec::from_iter(system.build().unwrap_err().0.into_iter().map(|it| (it.path, it.problem)));
    let orphans = |at: &str| {
        let all = [("out", Problem::UnreachableOutput), ("before", Problem::DeadEnd), ("after", Problem::Unreachable)];
        all.map(|(name, problem)| (format!("{at}/{name}"), problem))
    };
    let (alone, around) = (Builder::new("alone"), Builder::new("around"));
    gap(&alone);
    assert_eq!(found(alone), orphans(""));
    around.input("in").through(around.inner("part", gap)).discard();
    assert_eq!(found(around), orphans("/part"));
}

/// `ManagedStateTest`: `(a + b) * c` is computed once all its sources are known, and again when one changes.
#[test]
fn a_formula_follows_its_sources() {
    let system = Builder::new("test");
    let [a, b, c] = ["a", "b", "c"].map(|name| system.input::<i32>(name));
    let sum = a.combine_latest(system.state("terms", (None, None)), b).map(|(a, b)| a + b);
    sum.to(system.output("sum"));
    sum.combine_latest(system.state("factors", (None, None)), c).map(|(sum, c)| sum * c).to(system.output("product"));
    let mut running = Running::new(system);
    assert_eq!(running.send("/a", 4), NOTHING);
    assert_eq!(running.send("/b", 3), ["/sum 7"]);
    assert_eq!(running.send("/c", 5), ["/product 35"]);
    assert_eq!(running.send("/b", 6), ["/sum 10", "/product 50"]);
    assert_eq!(running.send("/c", 2), ["/product 20"]);
}

/// `ComputationalGraphTest`: the signals of one tick keep their order, with a state and without.
#[test]
fn squares_and_running_sums_keep_their_order() {
    let system = Builder::new("test");
    let output = system.output("out");
    system.input("squares").flat_map(|end: i32| 0..end).map(|it| it * it).to(output);
    system.input("sums").flat_map(|end: i32| 0..end).map_with(system.state("sum", 0), running_sum).to(output);
    let mut running = Running::new(system);
    assert_eq!(running.send("/squares", 5), [0, 1, 4, 9, 16].map(|it| format!("/out {it}")));
    assert_eq!(running.send("/sums", 5), [0, 1, 3, 6, 10].map(|it| format!("/out {it}")));
}

/// Two equal ways add to one state and subtract from it in tick 3. A third reads it in the same tick, and is wired
/// between them or after them.
fn balance(system: &Builder, waits_between: bool) -> Ends<'_, i32> {
    let (input, output, balance) = (system.input("in"), system.output("out"), system.state("balance", 0));
    let way = |name: &str, sign: i32| {
        let sums = input.flat_map(|end: i32| 0..end).map_with(system.state(name, 0), running_sum);
        sums.delay().update(balance, move |balance, it| *balance += sign * it);
    };
    way("credit", 1);
    let early = waits_between.then(|| input.delay_by(3));
    way("debit", -1);
    early.unwrap_or_else(|| input.delay_by(3)).read(balance).to(output);
    (input, output)
}

/// `TwoStateTest`: a delay of three ticks sees the end of both ways, because it was wired after them.
#[test]
fn a_delayed_read_sees_both_ways_finished() {
    let outputs = |waits_between| {
        let system = Builder::new("test");
        balance(&system, waits_between);
        Running::new(system).send("/in", 50)
    };
    assert_eq!(outputs(false), ["/out 0"]);
    // Zero is also the initial value. This shows that the read falls into the very tick of the changes.
    assert_eq!(outputs(true), ["/out 20825"]);
}

/// `SubsystemTest`: the same in an inner system.
#[test]
fn a_delayed_read_sees_the_same_in_an_inner_system() {
    let system = Builder::new("test");
    let (input, output) = (system.input("in"), system.output("out"));
    input.through(system.inner("after", |part| balance(part, false))).to(output);
    input.through(system.inner("between", |part| balance(part, true))).to(output);
    assert_eq!(Running::new(system).send("/in", 50), ["/out 0", "/out 20825"]);
}

/// `SimilarSystemsTest`: one function wires ten systems, and exactly one of them answers.
#[test]
fn one_of_ten_similar_systems_answers() {
    let system = Builder::new("test");
    let (input, output) = (system.input("in"), system.output("found"));
    for number in 0..10 {
        let child = system.inner(&format!("child {number}"), |child| {
            let (input, output) = (child.input::<i32>("in"), child.output("out"));
            input.filter(move |it| *it == number).map(move |_| number).to(output);
            (input, output)
        });
        input.through(child).to(output);
    }
    assert_eq!(Running::new(system).send_all("/in", 0..12), Vec::from_iter((0..10).map(|it| format!("/found {it}"))));
}

fn mapper<T: Value>(system: &Builder, map: fn(T) -> T) -> Ends<'_, T> {
    let (input, output) = (system.input("in"), system.output("out"));
    input.fuse().map(map).to(output);
    (input, output)
}

/// `AkkaSystemTest`: a number goes round through two inner systems until it is zero.
#[test]
fn two_systems_count_down() {
    let system = Builder::new("test");
    let [first, second] = ["first", "second"].map(|name| system.inner(name, |part| mapper(part, |it: i32| it - 1)));
    let left = system.input::<i32>("in").filter(|it| *it > 0).through(first).through(second);
    left.filter(|it| *it > 0).feed_back(first.0);
    left.filter(|it| *it == 0).to(system.output("zero"));
    let mut running = Running::new(system);
    // Two ticks to get in, and five rounds of five: two systems, and three links.
    assert_eq!(running.trace("/in", 10).pop().unwrap(), "27 /zero 0");
    assert_eq!(running.send_all("/in", [0, 9]), NOTHING);
}

/// `Examples3`: ping-pong without end. There, actors let other inputs in between. Here, the limit ends the run, and
/// the state keeps its count.
#[test]
fn endless_ping_pong_is_counted() {
    let system = Builder::new("test");
    system.limits(Limits { ticks_max: 40, signals_max: 10 });
    let [a, b] = ["a", "b"].map(|name| system.inner(name, |part| mapper(part, |is_ping: bool| !is_ping)));
    let (ball, rounds) = (system.input("start").delay(), system.state("rounds", 0));
    ball.update(rounds, |rounds, _| *rounds += 1);
    ball.through(a).through(b).feed_back(ball);
    system.input::<()>("stop").read(rounds).to(system.output("rounds"));
    let mut running = Running::new(system);
    let outputs = running.send("/start", true);
    assert!(outputs.len() == 1 && outputs[0].contains("more than 40 ticks"), "{outputs:?}");
    assert_eq!(running.send("/stop", ()), ["/rounds 8"]);
}

/// `Example4App`: three inner systems in a row. The last is read first, and reset afterwards.
#[test]
fn lengths_are_summed_across_three_systems() {
    let system = Builder::new("test");
    let splitter = system.inner("splitter", |part| {
        let (text, words) = (part.input::<String>("text"), part.output("words"));
        text.flat_map(|text| Vec::from_iter(text.split(' ').map(str::to_owned))).to(words);
        (text, words)
    });
    let (words, lengths) = system.inner("measurer", |part| {
        let (words, lengths) = (part.input::<String>("words"), part.output("lengths"));
        words.filter(|word| word.starts_with('H')).map(|word| word.len()).to(lengths);
        (words, lengths)
    });
    let (numbers, total) = system.inner("adder", |part| {
        let (numbers, sum) = (part.input::<usize>("numbers"), part.state("sum", 0));
        let (ask, total) = (part.input::<()>("ask"), part.output("total"));
        numbers.update(sum, |sum, it| *sum += it);
        ask.read(sum).to(total);
        ask.map(|()| 0).delay().save_to(sum);
        (numbers, (ask, total))
    });
    let name = system.input::<String>("name");
    name.map(|name| format!("Hello, {name}")).through(splitter).to(words);
    name.to(words);
    lengths.to(numbers);
    system.input("ask").through(total).to(system.output("total"));
    let mut running = Running::new(system);
    assert_eq!(running.send_all("/name", ["Hugo", "Ada"].map(String::from)), NOTHING);
    assert_eq!(running.send_all("/ask", [(), ()]), ["/total 20", "/total 0"]);
}
