//! Holds the query of a request to what its route declares, before anything is done.
//!
//! | a parameter that is not declared | in a write | in a read |
//! |---|---|---|
//! | an option of reads, which clients add to any request | passed over | passed over |
//! | `dc` | refused, unless it names this datacenter | passed over |
//! | one that narrows an answer down | refused | refused |
//! | one that is nearly spelt like any of those, or like a declared one | refused | refused |
//! | any other, such as a cache buster | refused | passed over |

use quorate_base::quote::quote;
use quorate_base::spelling::nearest;
use quorate_base::strconv::parse_bool;

use super::Parameters;
use super::declared::{DC, Group, Kind, Parameter, Takes, text};

/// The options of reads that are in no [`Group`], and can't change the result of a write.
const OTHER_READ_OPTIONS: &[Parameter] = &[text("near", ""), text("hash", "")];

/// A read that passed over one of these would answer with more than was asked for, or with something else.
const NARROWING: &[Parameter] = &[
    text("filter", ""),
    text("node-meta", ""),
    text("tag", ""),
    Parameter::new("passing", Kind::Flag, ""),
    text("peer", ""),
    text("as-of", ""),
];

/// What only Consul Enterprise has: the parameter, its feature, and whether there is one that is called `default`.
const ENTERPRISE: [(&str, &str, bool); 4] = [
    ("ns", "Namespaces", true),
    ("authmethod-ns", "Namespaces", true),
    ("partition", "Partitions", true),
    ("sameness-group", "Sameness groups", false),
];

/// Names that people type for a parameter, although they are spelt differently.
const SYNONYMS: [(&str, &str); 4] =
    [("datacenter", "dc"), ("namespace", "ns"), ("passingonly", "passing"), ("onlypassing", "passing")];

/// How many parameters a request may have that its route does not declare. Each is searched for a typo.
const UNDECLARED_MAX: usize = 32;

/// A message repeats at most this much of a name or a value.
const SHOWN_BYTES_MAX: usize = 64;

/// Why a query is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BadQuery {
    #[error("Unknown query parameter {0}; did you mean \"{1}\"?")]
    Misspelt(String, &'static str),
    #[error("This route does not take the query parameter {0}; it takes {1}")]
    NotTaken(String, String),
    #[error("Invalid query parameter: \"{0}\" - {1} are a Consul Enterprise feature")]
    Enterprise(&'static str, &'static str),
    #[error("This route can't be sent to the datacenter {0}; ask an agent there")]
    OtherDatacenter(String),
    #[error("Invalid value for ?{0}: {1} is neither true nor false")]
    NotBoolean(&'static str, String),
    #[error("Invalid value for ?{0}: {1} is none of {2}")]
    UnknownWord(&'static str, String, String),
    #[error("The query parameter \"{0}\" has no value; give it one, or leave it out")]
    Empty(&'static str),
    #[error("The query parameter \"{0}\" is given twice, with different values")]
    Repeated(&'static str),
    #[error("The query has more than {UNDECLARED_MAX} parameters that this route does not take")]
    TooMany,
}

/// The parameters of a request that may go on.
#[derive(Debug, Default)]
pub(crate) struct Admitted {
    /// What the handler sees.
    pub(crate) declared: Parameters,
    /// The options of reads that this route has no use for.
    pub(crate) passed_over: Parameters,
}

/// Judges the queries of one request.
pub(crate) struct Admission<'a> {
    pub(crate) takes: &'a Takes,
    pub(crate) is_write: bool,
    /// Whether a name is that of a different datacenter.
    pub(crate) is_remote: &'a dyn Fn(&str) -> bool,
}

impl Admission<'_> {
    pub(crate) fn admit(&self, sent: Parameters) -> Result<Admitted, BadQuery> {
        if sent.pairs.iter().filter(|(name, _)| self.takes.find(name).is_none()).count() > UNDECLARED_MAX {
            return Err(BadQuery::TooMany);
        }
        let mut admitted = Admitted::default();
        for (name, value) in sent.pairs {
            let (parameter, list) = match self.takes.find(&name) {
                Some(parameter) if parameter.is_harmless => {
                    self.check_filled(parameter, &value)?;
                    continue;
                }
                Some(parameter) => (self.check_declared(parameter, &value)?, &mut admitted.declared),
                None => match self.check_undeclared(&String::from_utf8_lossy(&name), &value)? {
                    Some(option) => (option, &mut admitted.passed_over),
                    None => continue,
                },
            };
            let value = if parameter.kind == Kind::Flag { self.flag_value(parameter, &value)? } else { value };
            if parameter.is_repeated {
                list.pairs.push((name, value));
                continue;
            }
            let is_as_before = list.values(parameter.name).next().map(|first| *first == *value);
            match is_as_before {
                Some(true) => {}
                Some(false) => return Err(BadQuery::Repeated(parameter.name)),
                // At the front, it is found at once however many values the others have.
                None => list.pairs.insert(0, (name, value)),
            }
        }
        for list in [&mut admitted.declared, &mut admitted.passed_over] {
            list.pairs.retain(|(name, value)| !(**value == *OFF && self.is_flag(name)));
        }
        Ok(admitted)
    }

    fn flag_value(&self, flag: &Parameter, value: &[u8]) -> Result<Box<[u8]>, BadQuery> {
        // Python's consulate sends `recurse=None` and `keys=PREFIX`, and others `stale=stale`. A write must say what it
        // means.
        let is_filler =
            matches!((flag.name, value), ("recurse", b"None") | ("keys", _)) || value == flag.name.as_bytes();
        let is_on = truth(value).or((is_filler && !self.is_write).then_some(true));
        let is_on = is_on.ok_or_else(|| BadQuery::NotBoolean(flag.name, shown(value)))?;
        Ok(if is_on { Box::default() } else { OFF.into() })
    }

    fn is_flag(&self, name: &[u8]) -> bool {
        known(self.takes, name).is_some_and(|parameter| parameter.kind == Kind::Flag)
    }

    fn check_filled(&self, parameter: &Parameter, value: &[u8]) -> Result<(), BadQuery> {
        let needs_value = self.is_write && parameter.kind != Kind::Flag && !parameter.may_be_empty;
        if needs_value && value.is_empty() { Err(BadQuery::Empty(parameter.name)) } else { Ok(()) }
    }

    fn check_declared(&self, parameter: &'static Parameter, value: &[u8]) -> Result<&'static Parameter, BadQuery> {
        self.check_filled(parameter, value)?;
        match parameter.kind {
            Kind::Words(words) if !value.is_empty() && !words.iter().any(|word| word.as_bytes() == value) => {
                Err(BadQuery::UnknownWord(parameter.name, shown(value), words.join(", ")))
            }
            _ => Ok(parameter),
        }
    }

    /// Returns the option of reads that it is, if its value is still to be checked.
    fn check_undeclared(&self, name: &str, value: &[u8]) -> Result<Option<&'static Parameter>, BadQuery> {
        let is_strict = self.is_write || self.takes.refuses.contains(&name);
        if let Some((name, feature, has_default)) = ENTERPRISE.into_iter().find(|(known, ..)| *known == name) {
            let is_unset = value.is_empty() || has_default && value.eq_ignore_ascii_case(b"default");
            return if is_unset { Ok(None) } else { Err(BadQuery::Enterprise(name, feature)) };
        }
        if name == DC.name {
            self.check_filled(&DC, value)?;
            let is_elsewhere = is_strict && (self.is_remote)(&String::from_utf8_lossy(value));
            return if is_elsewhere { Err(BadQuery::OtherDatacenter(shown(value))) } else { Ok(None) };
        }
        if let Some(option) = read_options().find(|option| option.name == name) {
            return if self.takes.refuses.contains(&name) { Err(self.not_taken(name)) } else { Ok(Some(option)) };
        }
        if let Some(narrowing) = NARROWING.iter().find(|narrowing| narrowing.name == name) {
            let is_unset = if narrowing.kind == Kind::Flag { truth(value) == Some(false) } else { value.is_empty() };
            return if is_unset { Ok(None) } else { Err(self.not_taken(name)) };
        }
        match self.meant(name, value) {
            Some(meant) => Err(BadQuery::Misspelt(shown(name.as_bytes()), meant)),
            None if is_strict => Err(self.not_taken(name)),
            None => Ok(None),
        }
    }

    /// The parameter that an unknown one was meant to be.
    fn meant(&self, name: &str, value: &[u8]) -> Option<&'static str> {
        // That is how libraries name their cache busters, and one of those is `_dc`.
        if name.starts_with('_') && !self.is_write {
            return None;
        }
        // `cache=1700000000` is no misspelt `cached`.
        let fits = |parameter: &&Parameter| self.is_write || parameter.kind != Kind::Flag || truth(value).is_some();
        let declared = self.takes.all().filter(fits).map(|parameter| parameter.name);
        nearest(name, declared).or_else(|| {
            let others = NARROWING.iter().filter(fits).map(|parameter| parameter.name);
            let others = others.chain(ENTERPRISE.map(|(name, ..)| name)).chain(SYNONYMS.map(|(typed, _)| typed));
            let other = nearest(name, others)?;
            Some(SYNONYMS.into_iter().find(|(typed, _)| *typed == other).map_or(other, |(_, meant)| meant))
        })
    }

    fn not_taken(&self, name: &str) -> BadQuery {
        let taken = self.takes.parameters().filter(|parameter| !parameter.is_harmless).map(|parameter| parameter.name);
        let taken = Vec::from_iter(taken).join(", ");
        BadQuery::NotTaken(shown(name.as_bytes()), if taken.is_empty() { "none".to_owned() } else { taken })
    }
}

/// The parameter with this name, if a route declares it or if clients may add it to any request.
pub(crate) fn known(takes: &Takes, name: &[u8]) -> Option<&'static Parameter> {
    takes.find(name).or_else(|| read_options().chain([&DC]).find(|option| option.name.as_bytes() == name))
}

/// The options that clients add to any request, because they have one set of them for all.
fn read_options() -> impl Iterator<Item = &'static Parameter> {
    let groups = Group::ALL.into_iter().filter(|group| *group != Group::Datacenter);
    groups.flat_map(Group::parameters).chain(OTHER_READ_OPTIONS)
}

/// The value of a flag that is off, until all repetitions have been compared. One that is on has an empty value.
const OFF: &[u8] = b"false";

/// What the value of a flag says.
fn truth(value: &[u8]) -> Option<bool> {
    match &*String::from_utf8_lossy(value).to_ascii_lowercase() {
        "" | "yes" | "on" => Some(true),
        "no" | "off" => Some(false),
        word => parse_bool(word),
    }
}

fn shown(text: &[u8]) -> String {
    quote(&text[..text.len().min(SHOWN_BYTES_MAX)])
}

#[cfg(test)]
mod tests {
    use super::super::declared::{flag, number, words};
    use super::*;

    const OWN: &[Parameter] = &[
        number("cas", ""),
        flag("recurse", ""),
        flag("passing", ""),
        flag("cached", ""),
        flag("keys", ""),
        text("tag", "").repeated(),
        words("format", &["json", "text"], ""),
        flag("raw", "").harmless(""),
    ];

    /// What the handler sees, or the error.
    fn admit(is_write: bool, query: &str) -> String {
        let takes = Takes { own: OWN, ..Takes::NOTHING };
        let admission = Admission { takes: &takes, is_write, is_remote: &|name| !matches!(name, "" | "dc1") };
        match admission.admit(Parameters::parse(query).unwrap()) {
            Ok(admitted) => admitted.declared.encoded(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn reads_and_writes_refuse_what_would_be_lost() {
        for (query, outcome) in [
            ("cass=5", r#"Unknown query parameter "cass"; did you mean "cas"?"#),
            ("CAS=5", r#"Unknown query parameter "CAS"; did you mean "cas"?"#),
            ("pasing", r#"Unknown query parameter "pasing"; did you mean "passing"?"#),
            ("only_passing=true", r#"Unknown query parameter "only_passing"; did you mean "passing"?"#),
            ("datacenter=dc2", r#"Unknown query parameter "datacenter"; did you mean "dc"?"#),
            ("recurse=maybe", r#"Invalid value for ?recurse: "maybe" is neither true nor false"#),
            ("stale=maybe", r#"Invalid value for ?stale: "maybe" is neither true nor false"#),
            ("stale=None", r#"Invalid value for ?stale: "None" is neither true nor false"#),
            ("format=xml", r#"Invalid value for ?format: "xml" is none of json, text"#),
            ("cas=5&cas=6", r#"The query parameter "cas" is given twice, with different values"#),
            ("recurse=no&recurse", r#"The query parameter "recurse" is given twice, with different values"#),
            ("ns=shop", r#"Invalid query parameter: "ns" - Namespaces are a Consul Enterprise feature"#),
            (
                "peer=west",
                r#"This route does not take the query parameter "peer"; it takes cas, recurse, passing, cached, keys, tag, format"#,
            ),
            ("recurse=no&passing=False", ""),
            ("recurse=True&recurse=1&cas=5&cas=5&tag=false&tag=b", "cas=5&recurse=&tag=false&tag=b"),
            ("stale&index=7&wait=1s&near=a&raw&dc=dc1&ns=default&partition=&filter=&token=", "token="),
        ] {
            assert_eq!([admit(true, query), admit(false, query)], [outcome; 2], "{query}");
        }
    }

    #[test]
    fn only_a_write_refuses_all_the_rest() {
        for query in ["dry-run", "_=1700000000", "_dc=1", "cache=1700000000", "nocache", "dc=dc2"] {
            assert_eq!(admit(false, query), "", "{query}");
            assert_ne!(admit(true, query), "", "{query}");
        }
        for (query, seen) in [("recurse=None", "recurse="), ("recurse=recurse", "recurse="), ("keys=app/", "keys=")] {
            assert_eq!(admit(false, query), seen);
            assert!(admit(true, query).starts_with("Invalid value"), "{query}");
        }
        assert_eq!(admit(true, "cas="), r#"The query parameter "cas" has no value; give it one, or leave it out"#);
    }
}
