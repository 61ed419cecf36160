//! Who has logged in, as selectors and bind names see it.

use std::collections::BTreeMap;

use quorate_filter::{Budget, FieldValue, Filter, JWT_IDENTITY, SERVICE_ACCOUNT_IDENTITY, Schema, Select};
use serde_json::{Value, json};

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

    /// Whether a selector holds; an empty one always does. An error if it is invalid or takes too long. Selectors with
    /// patterns take milliseconds to compile.
    ///
    /// In Consul's filter language a missing value matches every pattern, so a token without an email address would
    /// pass `value.email matches "@example.com$"`. Here a selector must also hold if missing claims are compared as
    /// empty. They are missing all the same: `"email" not in value` holds.
    pub fn matches(&self, selector: &str) -> Result<bool, String> {
        let filter = Filter::parse(selector, self.schema).map_err(|error| error.reason().to_owned())?;
        let budget = || Budget::of(SELECTOR_STEPS_MAX);
        let too_long = |_| format!("the selector takes more than {SELECTOR_STEPS_MAX} steps");
        let holds = filter.matches(&self.fields, &mut budget()).map_err(too_long)?;
        if !holds || self.completed == self.fields {
            return Ok(holds);
        }
        filter.matches(&MissingAsEmpty(self), &mut budget()).map_err(too_long)
    }

    /// A field that is a single value, such as `value.team`.
    pub fn variable(&self, name: &str) -> Option<&str> {
        let (group, field) = name.split_once('.')?;
        self.completed[group][field].as_str()
    }
}

/// The claims of a token, with those that it lacks compared as empty.
struct MissingAsEmpty<'a>(&'a Identity);

impl Select for MissingAsEmpty<'_> {
    fn field(&self, name: &'static str) -> FieldValue<'_> {
        FieldValue::WithDefaults(&self.0.fields[name], &self.0.completed[name])
    }
}
