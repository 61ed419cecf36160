//! The commands of a transcript.

use std::time::Duration;

use quorate_base::duration::GoDuration;
use quorate_gossip::pool::{Ask, Config};
use quorate_gossip::wire::serf::{Event, Filter, Tags};

use crate::pools::report::describe;
use crate::pools::world::World;

/// Reports of this time follow each command.
const REPORTED: Duration = Duration::from_secs(2);

/// Runs a command. Returns what its member says immediately, and all reports.
pub(crate) fn run(world: &mut World, line: &str) -> String {
    let words: Vec<&str> = line.split(' ').collect();
    let result = perform(world, &words);
    let time = if words[0] == "pass" { duration(words[1]) } else { REPORTED };
    world.run(time);
    result.unwrap_or_else(|error| format!("refused: {error}\n")) + &world.reports.take()
}

fn duration(text: &str) -> Duration {
    GoDuration::parse(text).unwrap().to_std()
}

/// Splits names from tags.
fn names_and_tags<'w>(words: &[&'w str]) -> (Vec<&'w str>, Tags) {
    let (tags, names): (Vec<_>, Vec<_>) = words.iter().partition(|word| word.contains('='));
    let pair = |word: &str| word.split_once('=').map(|(tag, value)| (tag.to_owned(), value.to_owned()));
    (names, tags.into_iter().filter_map(pair).collect())
}

fn perform(world: &mut World, words: &[&str]) -> Result<String, String> {
    let (command, name) = (words[0], words.get(1).copied().unwrap_or_default());
    let (names, tags) = names_and_tags(&words[1..]);
    let now = world.now;
    let ok = |()| String::new();
    match command {
        "start" => names.into_iter().for_each(|name| world.start(name, tags.clone(), Config::default())),
        "start-to-return" => {
            let config = Config { rejoin_after_leave: true, ..Config::default() };
            names.into_iter().for_each(|name| world.start(name, tags.clone(), config.clone()));
        }
        "join" => return world.exchange(name, names[1], true).map(ok),
        "kill" => names.into_iter().for_each(|name| world.kill(name)),
        "leave" => world.pool(name).leave(now),
        "force-leave" => {
            let result = world.pool(name).force_leave(now, names[1], names.contains(&"prune"));
            return result.map(ok).map_err(|error| error.to_string());
        }
        "tags" => return world.pool(name).set_tags(now, tags).map(ok).map_err(|error| error.to_string()),
        "move" => {
            let address = world.new_address();
            world.hosts.get_mut(name).expect("it is known").address = address;
        }
        "fire" => {
            let event = Event { name: words[2].to_owned(), payload: words[3].to_owned().into() };
            return world.pool(name).fire(now, event).map(|_| String::new()).map_err(|error| error.to_string());
        }
        "ask" => return ask(world, name, words),
        "cut" => world.cut.extend(names.into_iter().map(str::to_owned)),
        "mend" => world.cut.clear(),
        "pass" => {}
        "members" => return Ok(world.pool(name).members().map(|member| describe(member) + "\n").collect()),
        _ => panic!("{command} is no command"),
    }
    Ok(String::new())
}

fn ask(world: &mut World, name: &str, words: &[&str]) -> Result<String, String> {
    let (flags, mut tags) = names_and_tags(&words[4..]);
    let nodes = tags.remove("nodes").map(|nodes| Filter::Nodes(nodes.split(',').map(Into::into).collect()));
    let tags = tags.into_iter().map(|(tag, expression)| Filter::Tag { tag, expression });
    let ask = Ask {
        name: words[2].to_owned(),
        payload: words[3].to_owned().into(),
        filters: nodes.into_iter().chain(tags).collect(),
        wants_ack: flags.contains(&"ack"),
        relay_factor: if flags.contains(&"relay") { 2 } else { 0 },
        timeout: None,
    };
    let now = world.now;
    world.pool(name).ask(now, ask).map(|_| String::new()).map_err(|error| error.to_string())
}
