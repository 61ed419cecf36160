//! Who has logged in, as selectors and bind names see it.

use std::collections::BTreeMap;

use quorate_base::spelling::did_you_mean;
use quorate_filter::{Budget, Filter, JWT_IDENTITY, SERVICE_ACCOUNT_IDENTITY, Schema};
use serde_json::{Value, json};

use crate::error::Error;
use crate::settings::JwtSettings;

/// How many steps one selector may take: a few tens of milliseconds.
const SELECTOR_STEPS_MAX: u64 = 10_000_000;

/// The verified fields of whoever has logged in: `value.*` and `list.*`, or `serviceaccount.*`.
#[derive(Clone, Debug)]
pub struct Identity {
    schema: &'static Schema,
    fields: Value,
    /// A copy of `fields`, with an empty value for each mapped claim that the token lacks.
    completed: Value,
}

impl Identity {
    pub(crate) fn of_claims(
        settings: &JwtSettings,
        mut values: BTreeMap<String, String>,
        mut lists: BTreeMap<String, Vec<String>>,
    ) -> Self {
        let fields = json!({ "value": values, "list": lists });
        for name in settings.values.values() {
            values.entry(name.clone()).or_default();
        }
        for name in settings.lists.values() {
            lists.entry(name.clone()).or_default();
        }
        Self { schema: &JWT_IDENTITY, fields, completed: json!({ "value": values, "list": lists }) }
    }

    pub(crate) fn of_service_account(namespace: &str, name: &str, uid: &str) -> Self {
        let fields = json!({ "serviceaccount": { "namespace": namespace, "name": name, "uid": uid } });
        Self { schema: &SERVICE_ACCOUNT_IDENTITY, completed: fields.clone(), fields }
    }

    /// Whether a selector holds; an empty one always does. An error if it is invalid, names a claim that is not mapped,
    /// has a comparison that is the same for everybody, or takes too long. Selectors with patterns take
    /// milliseconds to compile.
    ///
    /// In Consul, a token without an email address passes `value.email matches "@example.com$"`, and one without groups
    /// passes `guest not in list.groups`. Here no comparison with a missing claim helps.
    pub fn matches(&self, selector: &str) -> Result<bool, Error> {
        let filter = Filter::parse_for_access(selector, self.schema).map_err(|error| error.reason().to_owned())?;
        if let Some((group, name)) =
            filter.keys().iter().find(|(group, name)| self.completed[group].get(name).is_none())
        {
            return Err(self.not_mapped(&format!("{group}.{name}")).into());
        }
        let holds = filter.matches_for_certain(&self.fields, &mut Budget::of(SELECTOR_STEPS_MAX));
        holds.map_err(|_| format!("the selector takes more than {SELECTOR_STEPS_MAX} steps").into())
    }

    /// A field that is a single value, such as `value.team`. A mapped claim that the token lacks is empty.
    pub fn variable(&self, name: &str) -> Option<&str> {
        single_value(&self.completed, name)
    }

    /// Whether the credential itself has this single value.
    pub(crate) fn has_variable(&self, name: &str) -> bool {
        single_value(&self.fields, name).is_some()
    }

    /// The message about a field that the auth method doesn't provide.
    pub fn not_mapped(&self, field: &str) -> String {
        format!("the auth method does not provide {field:?}{}", self.suggestion(field))
    }

    /// The end of a message about an unknown field.
    fn suggestion(&self, field: &str) -> String {
        let groups = self.completed.as_object().into_iter().flatten();
        let known = groups.flat_map(|(group, fields)| {
            fields.as_object().into_iter().flatten().map(move |(name, _)| format!("{group}.{name}"))
        });
        let known = Vec::from_iter(known);
        did_you_mean(field, known.iter().map(String::as_str).filter(|known| *known != field))
    }
}

fn single_value<'a>(fields: &'a Value, name: &str) -> Option<&'a str> {
    let (group, field) = name.split_once('.')?;
    fields[group][field].as_str()
}
