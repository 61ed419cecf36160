//! One config entry, decoded and with its defaults filled in.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::check::check_values;
use crate::context::ensure;
use crate::decode::decode;
use crate::encode::encode;
use crate::error::InvalidEntry;
use crate::flaw::FieldError;
use crate::kinds::{GLOBAL, Kind};
use crate::model::{Destination, Resolver, Router, ServiceIntentions, Split, Splitter, Step, View};
use crate::repeats;
use crate::shape::{KIND, Shape};
use crate::tree::{self, Tree};

/// The largest entry, as JSON. That is room for more than 10,000 intentions with one destination.
pub const ENTRY_BYTES_MAX: usize = 1 << 20;

/// An entry whose fields have the right names and types. It may still be invalid.
#[derive(Clone, PartialEq, Eq)]
pub struct Entry {
    pub(crate) kind: Kind,
    pub(crate) tree: Value,
}

impl Entry {
    /// Decodes a request's body.
    pub fn from_json(json: &[u8]) -> Result<Self, InvalidEntry> {
        ensure!(json.len() <= ENTRY_BYTES_MAX, "a config entry may have at most {ENTRY_BYTES_MAX} bytes");
        Self::from_value(&tree::parse(json)?)
    }

    /// Decodes a file in HCL or JSON.
    pub fn from_file(text: &str) -> Result<Self, InvalidEntry> {
        let object = quorate_hcl::parse_hcl(text).map_err(|error| error.to_string())?;
        if let Some(again) = object.members.iter().find(|it| KIND.is_called(&it.key) && it.earlier_line.is_some()) {
            return Err(
                format!("line {}: a second entry starts here; put each in a file of its own", again.line).into()
            );
        }
        if let Some(again) = repeats::in_hcl(&object) {
            return Err(format!("line {}: '{}' is set twice", again.line, again.key).into());
        }
        Self::from_value(&tree::from_hcl(&quorate_hcl::Kind::Object(object)))
    }

    /// Decodes a tree of values.
    pub fn from_value(value: &Value) -> Result<Self, InvalidEntry> {
        let word = value.pairs().find(|(key, _)| KIND.is_called(key));
        let (_, word) = word.ok_or("Payload does not contain a kind/Kind key at the top level")?;
        let kind = Kind::parse(word.as_str().ok_or("Kind value in payload is not a string")?)?;
        let mut entry = Self { kind, tree: decode(value, kind.fields())? };
        entry.normalize();
        Ok(entry)
    }

    /// An entry that has only its name.
    pub fn named(kind: Kind, name: &str) -> Self {
        let mut entry = Self { kind, tree: json!({"Kind": kind.word(), "Name": name}) };
        entry.normalize();
        entry
    }

    pub fn kind(&self) -> Kind {
        self.kind
    }

    pub fn name(&self) -> &str {
        if self.kind == Kind::Mesh { self.kind.word() } else { self.tree.text("Name") }
    }

    /// Its content, as the type of its kind.
    pub fn view<T: View>(&self) -> T {
        T::from_api(&self.tree)
    }

    /// Refuses a value that can't work. This is only for writes: a stored entry may have one.
    pub fn check_values(&self) -> Result<(), FieldError> {
        check_values(&self.tree, self.kind.fields(), "")
    }

    /// The services that a router, splitter or resolver sends traffic to.
    pub(crate) fn related_services(&self) -> BTreeSet<String> {
        fn services<'a>(steps: impl Iterator<Item = Step<'a>>) -> BTreeSet<String> {
            steps.filter(|it| !it.service.is_empty()).map(|it| it.service.to_owned()).collect()
        }
        match self.kind {
            Kind::Router => {
                services(self.view::<Router>().routes.iter().flat_map(|it| &it.destination).map(Destination::step))
            }
            Kind::Splitter => services(self.view::<Splitter>().splits.iter().map(Split::step)),
            Kind::Resolver => services(self.view::<Resolver>().steps()),
            _ => BTreeSet::new(),
        }
    }

    /// As the API shows it, without indexes.
    pub fn to_json(&self) -> String {
        encode(&self.tree, Shape::Record(self.kind.fields()))
    }

    fn normalize(&mut self) {
        let tree = &mut self.tree;
        match self.kind {
            Kind::ProxyDefaults => tree.fill("Name", GLOBAL.into()),
            Kind::Intentions => {
                let mut intentions = ServiceIntentions::from_api(tree);
                intentions.forget_ids();
                intentions.normalize();
                *tree = intentions.to_api();
            }
            Kind::JwtProvider => tree.fill("ClockSkewSeconds", 30.into()),
            Kind::IngressGateway => fill_each(tree, "Listeners", "Protocol", "tcp"),
            Kind::ApiGateway => {
                for tls in tree.items_mut("Listeners").iter_mut().filter_map(|it| it.get_mut("TLS")) {
                    fill_each(tls, "Certificates", "Kind", Kind::InlineCertificate.word());
                }
            }
            Kind::HttpRoute | Kind::TcpRoute => {
                fill_each(tree, "Parents", "Kind", Kind::ApiGateway.word());
                tree.items_mut("Rules").iter_mut().for_each(normalize_rule);
            }
            _ => {}
        }
    }
}

/// The content stays out of logs, since it may have a private key.
impl std::fmt::Debug for Entry {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}/{}", self.kind.word(), self.name())
    }
}

fn fill_each(tree: &mut Value, list: &str, name: &str, default: &str) {
    tree.items_mut(list).iter_mut().for_each(|item| item.fill(name, default.into()));
}

fn normalize_rule(rule: &mut Value) {
    for condition in rule.items_mut("Matches").iter_mut().filter(|it| !it["Path"].has("Match")) {
        condition.set("Path", json!({"Match": "prefix", "Value": "/"}));
    }
    for service in rule.items_mut("Services").iter_mut().filter(|it| it.int("Weight") < 1) {
        service.set("Weight", 1.into());
    }
}
