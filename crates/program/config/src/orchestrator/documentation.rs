//! The table in `docs/compatibility/orchestrator-configuration.md` is the one in [`table`].

use std::path::Path;

use super::table::{self, Fate, Setting};
use crate::{Shape, blocks, keys};

const MARK: &str = "documentation -->\n";

fn fate(setting: &Setting) -> String {
    match setting.fate {
        Fate::Same(key) | Fate::Time(key, _) => format!("served: `{key}`"),
        Fate::Kept(_) => "served: as in orchestrator".to_owned(),
        Fate::Hooks(key) => format!("served: `{key}`, each line with `shell = true`"),
        Fate::Translated(how, _) => format!("served: {how}"),
        Fate::Widened(key, warning) => format!("served: `{key}`, with a warning: {warning}"),
        Fate::NoEffect(why) => format!("a warning: {why}"),
        Fate::NoEffectUnless(usual, why) => format!("a warning unless it is `{usual}`: {why}"),
        Fate::Refused(why) => format!("**refused** unless it is false, 0 or empty: {why}"),
        Fate::RefusedIfOff(why) => format!("**refused** if it is false: {why}"),
        Fate::RefusedUnless(usual, why) => format!("**refused** unless it is {usual}: {why}"),
    }
}

#[test]
fn documentation_lists_every_key() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/compatibility/orchestrator-configuration.md");
    let written = std::fs::read_to_string(&path).unwrap();
    let (before, _) = written.split_once(MARK).unwrap();
    let mut settings: Vec<Setting> = table::all().collect();
    settings.sort_by_key(|setting| setting.name.to_ascii_lowercase());
    assert!(settings.windows(2).all(|pair| !pair[0].name.eq_ignore_ascii_case(pair[1].name)), "a key is there twice");
    let rows: String = settings.iter().map(|setting| format!("| `{}` | {} |\n", setting.name, fate(setting))).collect();
    quorate_transcript::settle(&path, &format!("{before}{MARK}\n| key | what becomes of it |\n|---|---|\n{rows}"));
}

#[test]
fn served_keys_become_keys_of_the_block_of_the_same_kind() {
    for setting in table::all() {
        let (key, kind) = match setting.fate {
            Fate::Same(key) | Fate::Widened(key, _) => (key, setting.kind),
            Fate::Time(key, _) => (key, Shape::Duration),
            Fate::Hooks(key) => (key, Shape::List(&Shape::Record(blocks::HOOK))),
            _ => continue,
        };
        assert_eq!(keys::find(&format!("failover.{key}")).map(|key| key.kind), Some(kind), "{}", setting.name);
    }
}
