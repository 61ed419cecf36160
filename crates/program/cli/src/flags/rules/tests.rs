//! Holds the table of rules to the commands, and misspells every flag.

use std::ffi::OsString;
use std::path::Path;

use super::*;
use crate::flags::{Misuse, go_style, is_switch, names, parse, tree};

/// The commands that can be run, each with its words.
fn commands(command: &clap::Command) -> Vec<(&str, &clap::Command)> {
    match command.has_subcommands() {
        true => command.get_subcommands().flat_map(commands).collect(),
        false => vec![(command.get_bin_name().unwrap().trim_start_matches("quorate "), command)],
    }
}

fn words(line: &str) -> impl Iterator<Item = OsString> {
    line.split(' ').map(OsString::from)
}

#[test]
fn rules_name_only_commands_and_flags_that_exist() {
    let root = tree();
    let all = commands(&root);
    let has = |words: &str, flag: &str| {
        let (_, command) = all.iter().find(|(known, _)| *known == words).unwrap_or_else(|| panic!("{words}"));
        command.get_arguments().any(|known| known.get_long() == flag.split('=').next())
    };
    for command in STALE_READERS {
        assert!(has(command, "stale"), "{command}");
    }
    for (commands, rules) in RULES {
        let flags = rules.iter().flat_map(|rule| match *rule {
            Rule::Need(flags, needed) => [flags, needed].concat(),
            Rule::Excludes(flag, others) => [&[flag], others].concat(),
            Rule::MayBeEmpty(flags) | Rule::NotRoot(flags) | Rule::Lacks(flags) => flags.to_vec(),
        });
        for flag in flags {
            assert!(commands.iter().all(|command| has(command, flag)), "-{flag} of {commands:?}");
        }
    }
    for flag in NAMING {
        assert!(all.iter().any(|(command, _)| has(command, flag)), "-{flag}");
    }
}

/// The usual slips: a letter left out, doubled or swapped, a plural, capitals, and underscores.
fn misspellings(name: &str) -> Vec<String> {
    let mut slips = vec![format!("{name}s"), name.to_uppercase(), name.replace('-', "_")];
    for at in 0..name.len() {
        slips.push(format!("{}{}", &name[..at], &name[at + 1..]));
        slips.push(format!("{}{}", &name[..=at], &name[at..]));
        if at + 2 <= name.len() {
            slips.push(format!("{}{}{}{}", &name[..at], &name[at + 1..at + 2], &name[at..=at], &name[at + 2..]));
        }
    }
    slips.retain(|slip| !slip.is_empty() && !slip.starts_with('-'));
    slips
}

#[test]
fn every_misspelling_of_every_flag_is_refused() {
    let root = tree();
    let mut tried = std::collections::BTreeSet::new();
    for (words_of_command, command) in commands(&root) {
        let known = Vec::from_iter(command.get_arguments().flat_map(names).chain(["h"]));
        for name in &known {
            let mut slips = misspellings(name);
            slips.retain(|slip| !known.contains(&&**slip));
            // Finding suggestions is slow, so a name that many commands share gets all slips only once.
            if !tried.insert(*name) {
                slips.truncate(1);
            }
            for slip in slips {
                let line = format!("{words_of_command} -{slip}=1");
                let Err(Misuse::RuleError(said)) = go_style::rewrite(&root, words(&line)) else { panic!("{line}") };
                assert!(said.starts_with(&format!("flag provided but not defined: -{slip}")), "{line}: {said}");
            }
        }
    }
    assert!(tried.len() > 300, "{}", tried.len());
}

fn sources(directory: &Path) -> String {
    let read = |path: std::path::PathBuf| match path.is_dir() {
        true => sources(&path),
        false => std::fs::read_to_string(path).unwrap().split("#[cfg(test)]").next().unwrap().to_owned(),
    };
    std::fs::read_dir(directory).unwrap().map(|entry| read(entry.unwrap().path())).collect()
}

/// The compiler can't tell, because clap's own code touches every field. The test `flags` of the binary shows more, but
/// only for the commands that it can run.
#[test]
fn the_field_of_every_flag_is_read() {
    // Schedulers pass these to `connect envoy`. They tune only Consul's check of Envoy's version, and its own log.
    const HARMLESS: [&str; 2] = ["envoy_version", "enable_config_gen_logging"];
    let code = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/command")).replace("r#", "");
    let access = regex::Regex::new(r"\.(\w+)|Flags \{([\w\s,]+)\}").unwrap();
    let accesses = access.captures_iter(&code).filter_map(|found| found.get(1).or(found.get(2)));
    let read = std::collections::BTreeSet::from_iter(accesses.flat_map(|it| it.as_str().split(',')).map(str::trim));
    let root = tree();
    // The flags of these two are made from the keys of their configuration.
    for (words, command) in commands(&root).into_iter().filter(|(words, _)| !words.ends_with("agent")) {
        for field in command.get_arguments().map(|flag| flag.get_id().as_str()).filter(|field| *field != "help") {
            assert_ne!(read.contains(field), HARMLESS.contains(&field), "{field} of {words}");
        }
    }
}

#[test]
fn flags_without_an_effect_are_refused() {
    for (line, message) in [
        ("kv put -modify-index=0 k", "-modify-index works only with -cas"),
        ("kv put -cas -cas=false -modify-index=1 k", "-modify-index works only with -cas"),
        ("kv put -session=s k", "-session works only with -acquire or -release"),
        ("kv put -cas -acquire -session=s k", "-cas and -acquire can't be used together"),
        ("kv put -stale k", "-stale does not apply to \"quorate kv put\""),
        ("kv export -snapshot=f -datacenter=dc2", "-snapshot and -datacenter can't be used together"),
        ("acl token read -self -accessor-id=a", "-self and -id can't be used together"),
        ("acl policy delete -id=a -name=b", "-id and -name can't be used together"),
        ("acl token delete -id=a -accessor-id=b", "-id is given twice, but takes only one value"),
        ("exec -node=a -node=b uptime", "-node is given twice, but takes only one value"),
        ("login -type=oidc -bearer-token-file=f", "-type=oidc and -bearer-token-file can't be used together"),
        ("services register -port=80 web.hcl", "-port works only with -name"),
        ("tls ca create -additional-name-constraint=a", "-additional-name-constraint works only with -name-constraint"),
        (
            "acl policy update -clear=rule",
            "invalid value \"rule\" for flag -clear: it must be one of rules, datacenters",
        ),
    ] {
        assert_eq!(parse(words(line)).unwrap_err(), Misuse::RuleError(message.to_owned()), "{line}");
    }
    for line in ["kv put -stale=false k", "kv get -stale k", "exec -node=a -node=a x", "watch -tag=a -tag=b"] {
        assert!(parse(words(line)).is_ok(), "{line}");
    }
}

#[test]
fn no_flag_may_be_empty_unless_the_table_says_so() {
    let root = tree();
    for (command, definition) in commands(&root) {
        let is_exempt = |name| rules_of(command).any(|it| matches!(it, Rule::MayBeEmpty(all) if all.contains(&name)));
        let with_values = definition.get_arguments().filter(|flag| !is_switch(flag)).filter_map(clap::Arg::get_long);
        for (name, value) in with_values.filter(|name| *name != "help").flat_map(|name| [(name, ""), (name, "\r")]) {
            let line = go_style::rewrite(&root, words(&format!("{command} -{name}={value}"))).unwrap();
            assert_eq!(check_values(command, &line.typed).is_ok(), is_exempt(name), "{command} -{name}");
        }
    }
}

#[test]
fn a_slash_alone_never_widens_a_change() {
    for command in ["exec", "kv import", "kv undo", "operator datacenters accept"] {
        let refused = Misuse::RuleError("-prefix is empty; give it a value, or leave it out".to_owned());
        assert_eq!(parse(words(&format!("{command} -prefix=/"))).unwrap_err(), refused, "{command}");
    }
}
