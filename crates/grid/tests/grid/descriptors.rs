//! Descriptors as text, and plans.

use std::path::Path;
use std::time::Duration;

use quorate_grid::deployment::{BuildId, OnDeath, OnPoison, Plan, Spread};
use quorate_grid::schema::Schema;
use quorate_grid::{Builder, Contact, Descriptor};
use serde_json::json;

quorate_transcript::transcripts!(play: descriptor, plan);

/// `parse` takes a descriptor. `current` and `plan` also take a [build].
fn play(path: &Path) {
    let mut current = (build(""), None);
    quorate_transcript::play(path, |command, lines| {
        let (verb, words) = command.split_once(' ').unwrap_or((command, ""));
        let descriptor = Descriptor::parse(&lines.join("\n"));
        let output = match verb {
            "parse" => descriptor.map_or_else(|error| error.to_string(), |it| written(&it).replace("\n\n", "\n")),
            "current" => {
                current = (build(words), Some(descriptor.unwrap()));
                return None;
            }
            "plan" => {
                let (schema, mut descriptor) = (build(words), descriptor.unwrap());
                if words.starts_with("rolling") {
                    descriptor.builds = [&current.0, &schema].map(BuildId::of).into();
                }
                let plan = Plan::between((&current.0, current.1.as_ref()), (&schema, &descriptor));
                plan.map_or_else(|error| error.to_string(), |plan| plan.to_string())
            }
            _ => panic!("unknown command {verb}"),
        };
        Some(output)
    });
}

/// Its text, which must give the same descriptor.
fn written(descriptor: &Descriptor) -> String {
    let text = descriptor.to_string();
    assert_eq!(Descriptor::parse(&text).as_ref(), Ok(descriptor), "{text}");
    text
}

/// A chain with an inner system for each word, which has a state. It is a subsystem, unless marked with `:local`.
/// After `:text` the state has a different type, and after `:pure` there is none. `:result` renames the output.
/// `:wider` adds an input, and `:handled` a handler of errors to the system around it. `renamed` also changes the name
/// of the whole.
fn build(words: &str) -> Schema {
    let system = Builder::new(if words.contains("renamed") { "renamed" } else { "chain" });
    let mut last = system.input::<u64>("in").crosses();
    for word in words.split_whitespace().filter(|word| !["renamed", "rolling"].contains(word)) {
        let (name, mark) = word.split_once(':').unwrap_or((word, ""));
        if mark == "handled" {
            system.errors().discard();
        }
        let (input, output, other) = system.inner(name, |system| {
            let (input, output): (Contact<u64>, Contact<u64>) =
                (system.input("in"), system.output(if mark == "result" { mark } else { "out" }));
            match mark {
                "text" => input.map_with(system.state("seen", String::new()).portable(), |_, it| it).to(output),
                "pure" => input.to(output),
                _ => input.map_with(system.state("seen", 0_u64).portable(), |_, it| it).to(output),
            };
            if mark == "wider" {
                let more = system.input("more").crosses();
                more.to(output);
                return (more, output.crosses(), Some(input.crosses()));
            }
            if mark == "local" { (input, output, None) } else { (input.crosses(), output.crosses(), None) }
        });
        other.into_iter().for_each(|other| last.to(other));
        last = last.through((input, output));
    }
    last.discard();
    system.build().unwrap().schema().clone()
}

#[test]
fn any_descriptor_is_read_as_it_was_written() {
    let mut rng = fastrand::Rng::with_seed(1);
    let letters = Vec::from_iter("a/\"\\${}#\n\0\u{7f}\u{85} é日🦀".chars());
    for number in [0, 1, 999, 1_000, 90_000, 3_600_000, i64::MAX as u64, u64::MAX].repeat(40) {
        let mut name = || String::from_iter((0..rng.usize(..8)).map(|_| letters[rng.usize(..letters.len())]));
        let descriptor = Descriptor::new(number, &name(), OnDeath::Wait).place(&name(), &name(), OnDeath::Move);
        let descriptor = descriptor.instances(&name(), [name(), name()], Spread::Key, OnDeath::Move);
        written(&descriptor.spare(&name()).spare(&name()).discard(&name()).snapshots(Duration::from_millis(number)));
    }
}

#[test]
fn hosts_of_earlier_releases_pass_all_settings_on() {
    let descriptor = Descriptor::new(1, "a", OnDeath::Wait).spare("b").on_poison(OnPoison::SetAside).discard("/old");
    assert!(descriptor.spares.iter().eq(["b"]));
    let sent = serde_json::to_value(&descriptor).unwrap();
    assert_eq!(sent["spares"], json!(["$on_poison=set_aside", "$on_restore_discard=/old", "b"]));
    assert_eq!(quorate_json::from_str::<Descriptor>(&sent.to_string()).unwrap(), descriptor);
}
