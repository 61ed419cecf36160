//! Keeps the status of checks across a start of Consul.
//!
//! Consul starts a registered check as critical, which ends the sessions that depend on it. Only a TTL check with a
//! report keeps its status. So a TTL check that has none gets one. For any other kind, a TTL check *stands in* during the
//! start, and then the original is registered again. The stand-in's file holds the original, in a field that Consul
//! ignores.
//!
//! A reload would bring the original back too. But if Consul is syncing at that moment, as it is right after a start,
//! it deregisters all of its services.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use quorate_base::{Host, OpenMode, text_file};
use serde_json::{Value, json};

use super::json::{prune, take};
use super::{CHECKS, ORIGINAL, STATES, at, decode, is_consul_name, list, ttl_of};
use crate::store::read;

/// How long the status is valid: far longer than Consul takes to start. After a later start, the stand-in is critical.
const VALIDITY: Duration = Duration::from_mins(2);

/// How long a report stays valid at least. Nobody can renew it until Consul has started.
const GRACE: Duration = Duration::from_secs(30);

/// Consul doesn't stop a TTL's timer when a check of a different kind replaces it, so it must never fire.
const TTL: Duration = Duration::from_hours(100 * 365 * 24);

/// The stand-in's output, which stays only if the command is killed.
const NOTICE: &str = "This check is not running. If that lasts, run `quorate migrate host-back` again. Last output: ";

/// A check for which a TTL check stands in.
pub struct Original {
    name: String,
    file: Value,
}

/// Makes Consul start these checks with a status. It must be stopped. Each id comes with its `Status` and `Output`.
pub fn replace(host: &Host, directory: &Path, statuses: &BTreeMap<String, (String, String)>) -> io::Result<()> {
    let states = directory.join(STATES);
    let now = Duration::from_millis(host.wall.now_ms());
    let mut reports = BTreeMap::from_iter(json_files(host, &states)?);
    for (name, mut file) in json_files(host, &directory.join(CHECKS))? {
        let id = file["Check"]["CheckID"].as_str().unwrap_or_default().to_owned();
        let Some((status, output)) = statuses.get(&id).filter(|_| file.get(ORIGINAL).is_none()) else { continue };
        let report = |output: &str, validity: Duration| {
            let expires = (now + validity).as_secs();
            json!({"CheckID": id, "Output": output, "Status": status, "Expires": expires})
        };
        match decode(file.to_string().as_bytes()).unwrap_or_default().iter().find_map(ttl_of) {
            // A valid report may be newer than the status that was asked for.
            Some(_) if reports.get(&name).is_some_and(|report| expiry(report) > now) => continue,
            Some(ttl) => write_report(host, &states, &name, &report(output, ttl.max(GRACE)))?,
            None => {
                write_report(host, &states, &name, &report(&format!("{NOTICE}{output}"), VALIDITY))?;
                file[ORIGINAL] = file.clone();
                file["ChkType"] = json!({"CheckID": id, "TTL": TTL.as_nanos() as u64});
                write(host, &directory.join(CHECKS), &name, &file)?;
            }
        }
        reports.remove(&name);
    }
    // These include the reports of checks in configuration files.
    for (name, mut report) in reports {
        if report["CheckID"].as_str().is_some_and(|id| statuses.contains_key(id)) && expiry(&report) < now + GRACE {
            report["Expires"] = json!((now + GRACE).as_secs());
            write_report(host, &states, &name, &report)?;
        }
    }
    Ok(())
}

fn expiry(report: &Value) -> Duration {
    Duration::from_secs(report["Expires"].as_u64().unwrap_or_default())
}

/// The checks that have a stand-in.
pub fn originals(host: &Host, directory: &Path) -> io::Result<Vec<Original>> {
    let files = json_files(host, &directory.join(CHECKS))?.into_iter();
    let originals = files.map(|(name, mut file)| Original { name, file: take(&mut file, ORIGINAL) });
    Ok(originals.filter(|original| original.file.is_object()).collect())
}

impl Original {
    /// The check's id.
    pub fn id(&self) -> &str {
        self.file["Check"]["CheckID"].as_str().unwrap_or_default()
    }

    /// The token with which it was registered.
    pub fn token(&self) -> &str {
        self.file["Token"].as_str().unwrap_or_default()
    }

    /// The body for `/v1/agent/check/register`. Without the current status, the check would be critical for a moment.
    pub fn registration(&self, status: &str) -> Value {
        let mut body = self.file["ChkType"].as_object().cloned().unwrap_or_default();
        body.retain(|field, _| !["CheckID", "ProxyGRPC", "ProxyHTTP"].contains(&field.as_str()));
        body.extend(["Name", "Notes", "ServiceID"].map(|field| (field.to_owned(), self.file["Check"][field].clone())));
        let mut body = Value::Object(body);
        body["ID"] = json!(self.id());
        body["Status"] = json!(status);
        prune(&mut body);
        body
    }

    /// Writes its file again.
    pub fn restore(&self, host: &Host, directory: &Path) -> io::Result<()> {
        write(host, &directory.join(CHECKS), &self.name, &self.file)?;
        // Consul ignores the state of a check without a TTL.
        let _ = host.disk.remove(&directory.join(STATES).join(&self.name));
        Ok(())
    }
}

/// The readable ones, by name. A running Consul may remove one at any time.
fn json_files(host: &Host, directory: &Path) -> io::Result<Vec<(String, Value)>> {
    let parse = |path: &Path| {
        let file = quorate_json::value(read(host, path).ok()?).ok().filter(Value::is_object)?;
        Some((path.file_name()?.to_str()?.to_owned(), file))
    };
    Ok(list(host, directory, is_consul_name)?.iter().filter_map(|path| parse(path)).collect())
}

/// Doesn't sync, since the node has no agent meanwhile, and no report needs to outlast a power failure.
fn write_report(host: &Host, states: &Path, name: &str, report: &Value) -> io::Result<()> {
    let path = states.join(name);
    let open = || host.disk.open(&path, OpenMode::Replace);
    // Consul creates the directory with its first report.
    let file = open().or_else(|_| host.disk.create_directory(states).and_then(|()| open()));
    file.and_then(|file| file.write_at(report.to_string().as_bytes(), 0)).map_err(at(&path))
}

fn write(host: &Host, directory: &Path, name: &str, content: &Value) -> io::Result<()> {
    text_file::replace_in_existing(&*host.disk, directory, name, &content.to_string()).map_err(at(directory))
}
