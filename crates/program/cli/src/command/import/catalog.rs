//! Copies nodes with their services and checks, one node at a time.
//!
//! Entries that agents and servers maintain themselves are not copied: the services of the old and the new agent, the
//! service `consul`, and the check `serfHealth`, with which the old cluster watched its members. A node that had failed
//! there is left out completely: without that check, its services would look healthy here.

use std::collections::BTreeMap;

use quorate_api::client::{Client, Error, Query};
use quorate_api::{HealthCheck, Node, NodeService, Registration};
use quorate_state::{MEMBERSHIP_CHECK, SERVER_SERVICE};
use serde::Serialize;
use serde_json::Value;

use super::Transfer;
use super::summary::{Summary, Tally};
use crate::command::output::Failure;
use crate::command::progress::Progress;

/// A node with its services and checks, except those that servers write themselves.
struct Entries {
    node: Node<'static>,
    services: Vec<NodeService<'static>>,
    checks: Vec<HealthCheck<'static>>,
    /// The status of its agent, if the cluster watches one.
    membership: Option<String>,
}

impl Entries {
    /// None if there is no such node.
    async fn read(client: &Client, name: &str) -> Result<Option<Self>, Error> {
        let query = Query::default();
        // A name such as `db1` also finds the node whose ID begins with it.
        let found = client.catalog_node(name, &query).await?.value;
        let Some(found) = found.filter(|it| it.node.node.to_lowercase() == name.to_lowercase()) else {
            return Ok(None);
        };
        let mut services: Vec<NodeService<'static>> = found.services.into_values().collect();
        services.retain(|service| service.service != SERVER_SERVICE);
        let mut checks = client.health_node(name, &query).await?.value;
        let membership = checks.iter().find(|check| check.check_id == MEMBERSHIP_CHECK);
        let membership = membership.map(|check| check.status.to_string());
        checks.retain(|check| check.check_id != MEMBERSHIP_CHECK && check.service_name != SERVER_SERVICE);
        Ok(Some(Self { node: found.node, services, checks, membership }))
    }
}

impl Transfer {
    pub(super) async fn copy_catalog(&self, summary: &mut Summary, progress: &mut Progress) -> Result<(), Failure> {
        let nodes = self.old.client.catalog_nodes(&Query::default()).await.map_err(Failure::of(&self.reading()))?;
        let total = nodes.value.len();
        for (number, node) in nodes.value.into_iter().enumerate() {
            progress.show(format_args!("{number} of {total} nodes compared"));
            self.copy_node(&node.node, summary).await?;
        }
        Ok(())
    }

    async fn copy_node(&self, name: &str, summary: &mut Summary) -> Result<(), Failure> {
        let old = Entries::read(&self.old.client, name).await.map_err(Failure::of(&self.reading()))?;
        // It may have been removed since it was listed.
        let Some(old) = old else { return Ok(()) };
        if [self.old.own_node(), self.new.own_node()].contains(&Some(name)) {
            old.services.iter().for_each(|service| summary.own_services.add(&*service.service));
            return Ok(());
        }
        match old.membership.as_deref() {
            Some("critical") => {
                summary.failed_nodes.add(name);
                return Ok(());
            }
            // It is in the catalog only because it runs an agent.
            Some(_) if old.services.is_empty() && old.checks.is_empty() => return Ok(()),
            Some(_) => summary.gossiping_nodes.add(name),
            None => {}
        }
        let here = Entries::read(&self.new.client, name).await.map_err(Failure::of(&self.writing()))?;
        self.write_entries(old, here, summary).await
    }

    /// Writes the entries that are missing here, and with `-overwrite` also those that differ.
    async fn write_entries(&self, old: Entries, here: Option<Entries>, summary: &mut Summary) -> Result<(), Failure> {
        let node = old.node;
        let name = |id: &str| format!("{}/{id}", node.node);
        let same_service = |id: &str| here.iter().flat_map(|here| &here.services).find(|service| service.id == id);
        let same_check = |id: &str| here.iter().flat_map(|here| &here.checks).find(|check| check.check_id == id);
        let writes_node = self.is_wanted(&node, here.as_ref().map(|here| &here.node), &node.node, &mut summary.nodes);
        // By service ID, which is empty for checks of the node itself.
        let mut checks: BTreeMap<String, Vec<HealthCheck<'static>>> = BTreeMap::new();
        for check in old.checks {
            let id = &check.check_id;
            if self.is_wanted(&check, same_check(id), &name(id), &mut summary.checks) {
                checks.entry(check.service_id.to_string()).or_default().push(check);
            }
        }
        let of_node = checks.remove("").unwrap_or_default();
        if writes_node || !of_node.is_empty() {
            let registration = Registration { skip_node_update: !writes_node, ..registration(&node, of_node) };
            self.register(registration, summary).await?;
        }
        for service in old.services {
            let id = service.id.to_string();
            if self.is_wanted(&service, same_service(&id), &name(&id), &mut summary.services) {
                // Together with its checks, or it would look healthy until they are here.
                let checks = checks.remove(&id).unwrap_or_default();
                let registration = Registration { service: Some(service), ..registration(&node, checks) };
                self.register(registration, summary).await?;
            }
        }
        for checks in checks.into_values() {
            self.register(registration(&node, checks), summary).await?;
        }
        Ok(())
    }

    /// Whether to write an entry. If not, this counts it.
    fn is_wanted<T: Serialize>(&self, old: &T, here: Option<&T>, name: &str, tally: &mut Tally) -> bool {
        match here {
            Some(here) if content(old) == content(here) => tally.equal += 1,
            Some(_) if !self.overwrites => tally.kept.add(name),
            _ => return true,
        }
        false
    }

    async fn register(&self, registration: Registration, summary: &mut Summary) -> Result<(), Failure> {
        let answer = match self.is_dry_run {
            true => Ok(()),
            false => self.new.client.catalog_register(&registration).await,
        };
        let reason = match answer {
            Ok(()) => {
                summary.nodes.copied += u64::from(!registration.skip_node_update);
                summary.services.copied += u64::from(registration.service.is_some());
                summary.checks.copied += registration.checks.len() as u64;
                return Ok(());
            }
            Err(error) if error.status().is_some() => error.to_string(),
            Err(error) => return Err(Failure::of(&self.writing())(error)),
        };
        let node = &registration.node;
        if !registration.skip_node_update {
            summary.nodes.refused.add(format!("{node} ({reason})"));
        }
        if let Some(service) = &registration.service {
            summary.services.refused.add(format!("{node}/{} ({reason})", service.id));
        }
        for check in &registration.checks {
            summary.checks.refused.add(format!("{node}/{} ({reason})", check.check_id));
        }
        Ok(())
    }
}

/// A registration of checks on a node, which leaves the node itself as it is.
fn registration(node: &Node<'static>, checks: Vec<HealthCheck<'static>>) -> Registration {
    Registration {
        id: node.id.to_string(),
        node: node.node.to_string(),
        address: node.address.to_string(),
        tagged_addresses: node.tagged_addresses.clone().unwrap_or_default().into_owned(),
        node_meta: node.meta.clone().unwrap_or_default().into_owned(),
        locality: node.locality.clone(),
        checks,
        skip_node_update: true,
        ..Registration::default()
    }
}

/// An entry without its indexes and datacenter, which differ between clusters, and without empty fields, which some
/// versions leave out.
fn content(entry: &impl Serialize) -> Value {
    let mut content = serde_json::to_value(entry).unwrap_or_default();
    if let Value::Object(fields) = &mut content {
        fields.retain(|name, _| !matches!(name.as_str(), "CreateIndex" | "ModifyIndex" | "Datacenter"));
    }
    drop_empty(&mut content);
    content
}

fn drop_empty(value: &mut Value) {
    let Value::Object(fields) = value else { return };
    // In metadata, users choose the names, and a name counts even without a value.
    fields.iter_mut().filter(|(name, _)| *name != "Meta").for_each(|(_, value)| drop_empty(value));
    fields.retain(|_, value| !quorate_json::is_zero(value));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_compared_by_content() {
        let entry = |text: &str| quorate_json::from_str::<Value>(text).unwrap();
        let ours = entry(r#"{"ID":"a","Meta":{"k":""},"Tags":[],"ModifyIndex":7,"Proxy":{"Mode":"","Expose":{}}}"#);
        assert_eq!(content(&ours), content(&entry(r#"{"ID":"a","Meta":{"k":""},"Datacenter":"dc1","Port":0}"#)));
        assert_ne!(content(&ours), content(&entry(r#"{"ID":"a","Meta":{}}"#)));
    }
}
