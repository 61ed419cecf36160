//! What operators say about servers and clusters. Each method takes the [canonical](Registry::canonical) name.

use std::collections::BTreeMap;

use super::{ClusterId, Hold, Refused, Registry, SERVERS_MAX, Server, edit};
use crate::{InstanceKey, PromotionRule};

/// The most tags of a server; also the most attributes, and the most pools.
const LABELS_MAX: usize = 64;
/// The longest name, value, owner, reason or alias.
const TEXT_BYTES_MAX: usize = 256;

impl Registry {
    /// Starts probing a server that may be sent our password.
    pub fn add(&mut self, key: &InstanceKey, now_ms: u64) -> Result<(), Refused> {
        self.add_untrusted(key, now_ms)?;
        self.edit(key, |server| server.is_untrusted = false)
    }

    /// Starts probing a server. One that is known stays as it is.
    pub(super) fn add_untrusted(&mut self, key: &InstanceKey, now_ms: u64) -> Result<(), Refused> {
        if !self.servers.contains_key(key) {
            if self.servers.len() >= SERVERS_MAX {
                return Err(Refused(format!("{SERVERS_MAX} servers are known, which is the limit")));
            }
            let server = Server { silent_since_ms: Some(now_ms), is_untrusted: true, ..Server::default() };
            self.servers.insert(key.clone(), server.into());
        }
        Ok(())
    }

    /// Forgets a server with all that was said about it. It is discovered again if another one names it.
    pub fn forget(&mut self, key: &InstanceKey) -> Result<(), Refused> {
        let server = self.server(key).ok_or_else(|| Refused::unknown(key))?;
        server.cluster.map_or(Ok(()), |cluster| self.check_idle(cluster))?;
        self.servers.retain(|name, server| name != key && server.same_as.as_ref() != Some(key));
        Ok(())
    }

    /// Forgets a cluster and its servers.
    pub fn forget_cluster(&mut self, cluster: ClusterId) -> Result<(), Refused> {
        let keys: Vec<_> = self.servers_of(cluster).map(|(key, _)| key.clone()).collect();
        keys.iter().try_for_each(|key| self.forget(key))?;
        self.clusters.remove(&cluster);
        Ok(())
    }

    /// Sets a cluster's alias for good; with `None`, leaves it to queries and patterns again.
    pub fn set_alias(&mut self, cluster: ClusterId, alias: Option<&str>) -> Result<(), Refused> {
        if let Some(alias) = alias {
            self.check_alias(cluster, alias)?;
            self.edit_cluster(cluster, |cluster| cluster.alias = alias.to_owned());
        }
        self.edit_cluster(cluster, |cluster| {
            cluster.is_alias_fixed = alias.is_some();
            cluster.declined_alias = None;
        });
        Ok(())
    }

    /// An alias becomes part of keys, of DNS names and of the command lines of hooks.
    pub(super) fn check_alias(&self, cluster: ClusterId, alias: &str) -> Result<(), Refused> {
        check_alias_text(alias)?;
        match self.clusters().find(|other| other.id != cluster && other.alias.eq_ignore_ascii_case(alias)) {
            Some(other) => Err(Refused(format!("the cluster of {} has the alias {alias} already", other.primary))),
            None => Ok(()),
        }
    }

    /// Sets a server's promotion rule until a time.
    pub fn set_rule(&mut self, key: &InstanceKey, rule: PromotionRule, until_ms: u64) -> Result<(), Refused> {
        self.edit(key, |server| server.rule = Some((rule, until_ms)))
    }

    /// A hold with a fresh id.
    pub fn new_hold(&mut self, owner: &str, reason: &str, now_ms: u64, duration_ms: u64) -> Result<Hold, Refused> {
        [owner, reason].into_iter().try_for_each(check_text)?;
        let owner = owner.to_owned();
        let reason = reason.to_owned();
        let until_ms = now_ms.saturating_add(duration_ms);
        Ok(Hold { id: self.next_id(), owner, reason, since_ms: now_ms, until_ms })
    }

    /// Begins, replaces or ends a downtime.
    pub fn set_downtime(&mut self, key: &InstanceKey, downtime: Option<Hold>) -> Result<(), Refused> {
        self.edit(key, |server| server.downtime = downtime)
    }

    /// Begins a maintenance, unless there is one.
    pub fn begin_maintenance(&mut self, key: &InstanceKey, maintenance: Hold) -> Result<(), Refused> {
        self.edit(key, |server| match &server.maintenance {
            Some(Hold { owner, reason, .. }) => Err(Refused(format!("{key} is in maintenance by {owner}: {reason}"))),
            None => {
                server.maintenance = Some(maintenance);
                server.was_read_only = false;
                Ok(())
            }
        })?
    }

    /// Ends a maintenance, if there is one.
    pub fn end_maintenance(&mut self, key: &InstanceKey) -> Result<(), Refused> {
        self.edit(key, |server| server.maintenance = None)
    }

    /// Takes an operator's word that a server has the primary's rows, although it has skipped or disowned transactions.
    pub fn accept_data(&mut self, key: &InstanceKey) -> Result<(), Refused> {
        let had_differences = self.edit(key, |server| {
            std::mem::take(&mut server.has_hidden_differences) | server.filtered_by.take().is_some()
        })?;
        had_differences.ok_or_else(|| Refused(format!("{key} is not held back for skipped transactions; see check")))
    }

    /// Sets or removes a tag.
    pub fn set_tag(&mut self, key: &InstanceKey, name: &str, value: Option<&str>) -> Result<(), Refused> {
        value.map_or(Ok(()), check_text)?;
        self.edit(key, |server| set(&mut server.tags, name, value.map(str::to_owned)))?
    }

    /// Sets or removes an attribute.
    pub fn set_attribute(&mut self, key: &InstanceKey, name: &str, value: Option<&str>) -> Result<(), Refused> {
        value.map_or(Ok(()), check_text)?;
        self.edit(key, |server| set(&mut server.attributes, name, value.map(str::to_owned)))?
    }

    /// Replaces the servers of a pool, until a time.
    pub fn set_pool(&mut self, pool: &str, keys: &[InstanceKey], until_ms: u64) -> Result<(), Refused> {
        for server in self.servers.values_mut().filter(|server| server.pools.contains_key(pool)) {
            edit(server, |server| server.pools.remove(pool));
        }
        keys.iter().try_for_each(|key| self.edit(key, |server| set(&mut server.pools, pool, Some(until_ms)))?)
    }

    /// Sets or removes the host name under which replicas are to follow a server.
    pub fn set_unresolve(&mut self, key: &InstanceKey, host: Option<&str>) -> Result<(), Refused> {
        let name = host.map(|host| InstanceKey::new(host, key.port())).transpose();
        let name = name.map_err(|error| Refused(error.to_string()))?;
        self.edit(key, |server| server.unresolve = name)
    }

    /// Removes what has run out: holds, rules, places in pools, and servers that have been silent for too long.
    pub fn expire(&mut self, now_ms: u64, forget_after_ms: u64) {
        let has_ended = |until_ms: u64| until_ms <= now_ms;
        for server in self.servers.values_mut() {
            edit(server, |server| {
                server.downtime.take_if(|hold| has_ended(hold.until_ms));
                server.maintenance.take_if(|hold| has_ended(hold.until_ms));
                server.rule.take_if(|(_, until_ms)| has_ended(*until_ms));
                server.pools.retain(|_, until_ms| !has_ended(*until_ms));
            });
        }
        let is_gone = |server: &Server| {
            server.silent_since_ms.is_some_and(|since_ms| has_ended(since_ms.saturating_add(forget_after_ms)))
        };
        let gone: Vec<_> = self.names().filter(|(_, server)| is_gone(server)).map(|(key, _)| key.clone()).collect();
        for key in gone {
            // Refused during a recovery; there will be another try.
            let _ = self.forget(&key);
        }
    }
}

fn set<V>(labels: &mut BTreeMap<String, V>, name: &str, value: Option<V>) -> Result<(), Refused> {
    check_text(name)?;
    match value {
        None => drop(labels.remove(name)),
        Some(_) if name.is_empty() => return Err(Refused("the name is empty".to_owned())),
        Some(_) if labels.len() >= LABELS_MAX && !labels.contains_key(name) => {
            return Err(Refused(format!("the server has {LABELS_MAX} of these, which is the limit")));
        }
        Some(value) => drop(labels.insert(name.to_owned(), value)),
    }
    Ok(())
}

pub(super) fn check_text(text: &str) -> Result<(), Refused> {
    match text.len() {
        bytes if bytes > TEXT_BYTES_MAX => {
            Err(Refused(format!("a text has {bytes} bytes, and the limit is {TEXT_BYTES_MAX}")))
        }
        _ if text.contains(char::is_control) => Err(Refused(format!("{text:?} has control characters"))),
        _ => Ok(()),
    }
}

/// Refuses a text that no cluster can have as its alias.
pub fn check_alias_text(alias: &str) -> Result<(), Refused> {
    check_text(alias)?;
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:".contains(&byte);
    if alias.is_empty() || !alias.bytes().all(is_allowed) {
        return Err(Refused(format!("{alias:?} is no alias: use letters, digits and . - _ :")));
    }
    Ok(())
}
