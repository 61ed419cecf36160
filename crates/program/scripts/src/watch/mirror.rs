//! A copy of one prefix or service, kept current with `/v1/changes`. Each entry is formatted once, when it arrives.
//!
//! It uses long polls. Pushed events would queue up while a handler runs, and the next run must get the newest content.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::changes::Changes;
use quorate_api::client::{ChangeEvent, ChangeStream, Client, Error, Query, Subscription};
use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};

use super::pair::Pair;

/// The default wait of a blocking query.
const WAIT: Duration = Duration::from_secs(300);

/// Instances stay as the agent wrote them, so that handlers also get fields that this release doesn't know.
type Rows = Vec<Box<RawValue>>;

/// What identifies an entry, in the order of the list's own route.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum RowId {
    Key(String),
    Instance(String, String),
}

impl RowId {
    /// `None` for a key that may not be UTF-8. JSON can't tell such keys apart.
    fn of_key(key: String) -> Option<Self> {
        (!key.contains(char::REPLACEMENT_CHARACTER)).then_some(Self::Key(key))
    }

    fn of_instance(node: &str, id: &str) -> Self {
        Self::Instance(node.to_lowercase(), id.to_lowercase())
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InstanceRow {
    node: NodeName,
    service: ServiceId,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NodeName {
    node: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "UPPERCASE")]
struct ServiceId {
    id: String,
}

pub(super) struct Mirror {
    stream: ChangeStream,
    rows: BTreeMap<RowId, Box<RawValue>>,
}

impl Mirror {
    pub(super) fn new(client: &Client, subscription: &Subscription, query: Query) -> Self {
        let query = Query { index: 0, wait: Some(WAIT), ..query };
        Self { stream: client.changes(subscription, &query), rows: BTreeMap::new() }
    }

    /// Waits for a change, and returns the list's index. `None` if the copy is no longer exact.
    pub(super) async fn update(&mut self) -> Result<Option<u64>, Error> {
        let changes = match self.stream.try_next::<Changes<Vec<Pair>, Rows>>().await? {
            ChangeEvent::Change(changes) => changes,
            ChangeEvent::Snapshot(changes) => {
                self.rows.clear();
                changes
            }
        };
        Ok(self.apply(changes))
    }

    fn apply(&mut self, mut changes: Changes<Vec<Pair>, Rows>) -> Option<u64> {
        if let Some(list) = changes.prefixes.pop() {
            for key in list.deleted {
                self.rows.remove(&RowId::of_key(key)?);
            }
            for pair in list.written {
                let row = to_raw_value(&pair).ok()?;
                self.rows.insert(RowId::of_key(pair.key)?, row);
            }
            return Some(list.index);
        }
        let list = changes.services.pop()?;
        for instance in list.deleted {
            self.rows.remove(&RowId::of_instance(&instance.node, &instance.service_id));
        }
        for row in list.written {
            let named: InstanceRow = quorate_json::from_str(row.get()).ok()?;
            self.rows.insert(RowId::of_instance(&named.node.node, &named.service.id), row);
        }
        Some(list.index)
    }

    /// The whole list, as handlers get it.
    pub(super) fn json(&self) -> String {
        let rows = self.rows.values().flat_map(|row| [",", row.get()]).skip(1);
        std::iter::once("[").chain(rows).chain(["]"]).collect::<Vec<_>>().concat()
    }
}
