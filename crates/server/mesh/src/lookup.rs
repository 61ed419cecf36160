//! Finds entries in the state, or in the state as a write would leave it. Each is parsed once.

use std::any::Any;
use std::collections::BTreeMap;
use std::rc::Rc;

use quorate_state::State;
use serde_json::Value;

use crate::kinds::{GLOBAL, Kind, OfKind};
use crate::model::{Protocol, ProxyDefaults, ServiceDefaults};
use crate::tree;

pub(crate) struct Lookup<'a> {
    pub(crate) state: &'a State,
    /// The entry that is being written, by its name in lower case. Its tree is null if it is being deleted.
    assumed: Option<(Kind, String, &'a Value)>,
    parsed: BTreeMap<(Kind, String), Option<Rc<dyn Any>>>,
    global_protocol: Option<Protocol>,
}

impl<'a> Lookup<'a> {
    pub(crate) fn new(state: &'a State) -> Self {
        Self { state, assumed: None, parsed: BTreeMap::new(), global_protocol: None }
    }

    /// Pretends that an entry was written, or deleted if the tree is null.
    pub(crate) fn assuming(state: &'a State, kind: Kind, name: &str, tree: &'a Value) -> Self {
        Self { assumed: Some((kind, name.to_lowercase(), tree)), ..Self::new(state) }
    }

    pub(crate) fn get<T: OfKind>(&mut self, name: &str) -> Option<Rc<T>> {
        let entry = self.parsed.entry((T::KIND, name.to_lowercase())).or_insert_with_key(|(kind, folded)| {
            let parse = |tree: &Value| (!tree.is_null()).then(|| Rc::new(T::from_api(tree)) as Rc<dyn Any>);
            match &self.assumed {
                Some((written, name, tree)) if (written, name) == (kind, folded) => parse(tree),
                _ => parse(&read(self.state, *kind, name)),
            }
        });
        entry.clone()?.downcast().ok()
    }

    /// An entry in which nothing is set stands for one that is missing.
    pub(crate) fn get_or_default<T: OfKind>(&mut self, name: &str) -> Rc<T> {
        self.get(name).unwrap_or_default()
    }

    /// What a service speaks. As in Consul, `service-defaults` without a protocol means TCP.
    pub(crate) fn protocol(&mut self, service: &str) -> Protocol {
        match self.get::<ServiceDefaults>(service) {
            Some(own) => own.protocol.unwrap_or_default(),
            None => self.global_protocol(),
        }
    }

    pub(crate) fn global_protocol(&mut self) -> Protocol {
        let global = self.get_or_default::<ProxyDefaults>(GLOBAL);
        *self.global_protocol.get_or_insert_with(|| global.protocol())
    }
}

/// Null if there is no such entry.
pub(crate) fn read(state: &State, kind: Kind, name: &str) -> Value {
    state.config_entry(kind.word(), name).map(|entry| tree::stored(&entry.body)).unwrap_or_default()
}
