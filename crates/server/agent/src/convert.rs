//! Converts definitions from the API's types to the agent's, validated as Consul 1.13.9 does and with its messages.
//! New checks must also pass `effective`.

mod effective;
mod mesh;
pub(crate) mod sidecar;

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_api as api;
use quorate_mesh::services;
use quorate_protocol::validate;
use quorate_state::{CheckStatus, Service, ServiceAddress, validate_meta, validate_tags};

pub use self::effective::validate_for_catalog;
use crate::definition::*;
use crate::error::DefinitionError;

fn wrong(text: impl ToString) -> DefinitionError {
    DefinitionError::Other(text.to_string())
}

impl TryFrom<api::ServiceDefinition> for ServiceDefinition {
    type Error = DefinitionError;

    fn try_from(body: api::ServiceDefinition) -> Result<Self, DefinitionError> {
        check_kind_and_ports(&body)?;
        let own = effective::service(&body);
        let definition = Self::within_limits(body)?;
        own?;
        if let Some(sidecar) = &definition.sidecar {
            check_kind_and_ports(&sidecar.body)?;
            effective::service(&sidecar.body)
                .map_err(|problem| wrong(format!("Invalid check in sidecar_service: {problem}")))?;
        }
        Ok(definition)
    }
}

impl ServiceDefinition {
    /// Converts a definition whose names and headers must be within today's limits.
    pub(crate) fn within_limits(body: api::ServiceDefinition) -> Result<Self, DefinitionError> {
        validate::service_names(&body.id, &body.name).map_err(wrong)?;
        body.check.iter().chain(&body.checks).try_for_each(|check| limit_headers(&check.header))?;
        Self::of_stored(body)
    }

    /// Converts a stored definition. Earlier releases had no limit on its names and headers.
    pub(crate) fn of_stored(mut body: api::ServiceDefinition) -> Result<Self, DefinitionError> {
        if body.name.is_empty() {
            return Err(wrong("Missing service name"));
        }
        if body.address == "0.0.0.0" || body.address == "::" || body.address == "[::]" {
            return Err(wrong("Invalid service address"));
        }
        validate_meta(&body.meta, &|_| false).map_err(|error| DefinitionError::Meta(error.to_string()))?;
        let ports = body.ports.part().map_err(|error| wrong(error.to_string()))?;
        api::ServicePort::check(&ports).map_err(|error| wrong(error.to_string()))?;
        let id = id_of(&body).to_owned();
        let given = checks_of(&body);
        for check in &given {
            validate(check)?;
        }
        for check in &given {
            if !check.status.is_empty() && CheckStatus::from_word(&check.status).is_none() {
                return Err(wrong("Status for checks must 'passing', 'warning', 'critical'"));
            }
        }
        let sidecar = sidecar::take(&mut body)?;
        mesh::complete(&mut body, sidecar.as_ref())?;
        let sidecar = sidecar.map(|given| Sidecar::of(&body, given)).transpose()?;
        let checks = given.into_iter().map(|check| {
            let mut check = converted(check);
            show_as_of_service(&mut check);
            check
        });
        let checks = checks.collect();
        Ok(Self { token: (&*body.token).into(), service: service(id, body)?, checks, sidecar, is_sidecar: false })
    }
}

fn check_kind_and_ports(body: &api::ServiceDefinition) -> Result<(), DefinitionError> {
    let ports = body.tagged_addresses.values().map(|tagged| tagged.port).chain([body.port]);
    validate::kind_and_ports(&body.kind, ports).map_err(|error| wrong(error.to_string()))
}

fn id_of(body: &api::ServiceDefinition) -> &str {
    if body.id.is_empty() { &body.name } else { &body.id }
}

/// The checks of a service as separate checks, with the ids and names that Consul gives them. An empty `Check` is
/// ignored.
pub(crate) fn checks_of(body: &api::ServiceDefinition) -> Vec<api::AgentCheckDefinition> {
    let id = id_of(body);
    let first = body.check.iter().filter(|check| **check != Default::default());
    let given: Vec<_> = first.chain(&body.checks).cloned().collect();
    let count = given.len();
    let named = |(place, check): (usize, api::ServiceCheckDefinition)| {
        let mut check = api::AgentCheckDefinition::from(check);
        if check.id.is_empty() {
            check.id = if count == 1 { format!("service:{id}") } else { format!("service:{id}:{}", place + 1) };
        }
        if check.name.is_empty() {
            check.name = format!("Service '{}' check", body.name);
        }
        id.clone_into(&mut check.service_id);
        check.token.clone_from(&body.token);
        check
    };
    given.into_iter().enumerate().map(named).collect()
}

/// As part of a service, a check without an interval or time-out shows none; a separate one shows `0s`. Consul does the
/// same.
pub(crate) fn show_as_of_service(check: &mut CheckDefinition) {
    for text in [&mut check.interval_text, &mut check.timeout_text] {
        if text == "0s" {
            text.clear();
        }
    }
}

impl TryFrom<api::AgentCheckDefinition> for CheckDefinition {
    type Error = DefinitionError;

    fn try_from(body: api::AgentCheckDefinition) -> Result<Self, DefinitionError> {
        limit_headers(&body.header)?;
        let effective = effective::check(&body);
        let definition = Self::of_stored(body)?;
        effective?;
        Ok(definition)
    }
}

impl CheckDefinition {
    /// Converts a stored definition. Earlier releases had no limit on its headers, and without its check a service would
    /// pass.
    pub(crate) fn of_stored(mut body: api::AgentCheckDefinition) -> Result<Self, DefinitionError> {
        if body.name.is_empty() {
            return Err(wrong("Missing check name"));
        }
        if !body.status.is_empty() && CheckStatus::from_word(&body.status).is_none() {
            return Err(wrong("Bad check status"));
        }
        if body.id.is_empty() {
            body.id.clone_from(&body.name);
        }
        validate(&body)?;
        Ok(converted(body))
    }
}

fn service(id: String, body: api::ServiceDefinition) -> Result<Service, DefinitionError> {
    let weights = body.weights.unwrap_or_default();
    if weights.passing < 1 {
        return Err(wrong("Invalid Weights: Passing must be greater than 0"));
    }
    if weights.warning < 0 {
        return Err(wrong("Invalid Weights: Warning must be greater or equal than 0"));
    }
    if weights.passing > WEIGHT_MAX || weights.warning > WEIGHT_MAX {
        return Err(wrong("Invalid Weights: DNS Weight must be between 0 and 65535"));
    }
    validate_tags(&id, &body.tags).map_err(wrong)?;
    let mut service = services::from_definition(id, body);
    check_families(&service.tagged_addresses)?;
    if let Some(family) = family(&service.address) {
        for purpose in ["lan", "wan"] {
            let own = ServiceAddress { address: service.address.clone(), port: service.port };
            service.tagged_addresses.entry(format!("{purpose}_{family}")).or_insert(own);
        }
    }
    match service.problem() {
        Some(problem) => Err(wrong(problem)),
        None => Ok(service),
    }
}

/// The family of an address. An IPv4 address mapped to IPv6 counts as IPv4, as in Go.
fn family(address: &str) -> Option<&'static str> {
    let address: IpAddr = address.parse().ok()?;
    Some(if address.to_canonical().is_ipv4() { "ipv4" } else { "ipv6" })
}

/// Refuses addresses of a different family than their tag names. Consul doesn't validate `wan_ipv6`.
fn check_families(addresses: &BTreeMap<String, ServiceAddress>) -> Result<(), DefinitionError> {
    for (purpose, wanted) in [("lan_ipv4", "ipv4"), ("wan_ipv4", "ipv4"), ("lan_ipv6", "ipv6")] {
        if addresses.get(purpose).is_some_and(|at| family(&at.address) != Some(wanted)) {
            return Err(wrong(format!("Service tagged address {purpose:?} must be a valid {wanted} address")));
        }
    }
    Ok(())
}

/// The largest weight that a DNS answer can carry.
const WEIGHT_MAX: i64 = 65_535;

fn limit_headers(headers: &BTreeMap<String, Vec<String>>) -> Result<(), DefinitionError> {
    let counts = headers.iter().map(|(name, values)| (name.as_str(), values.len()));
    validate::headers(counts).map_err(|error| DefinitionError::Check(error.to_string()))
}

/// Refuses a check that can't run or contradicts itself.
fn validate(check: &api::AgentCheckDefinition) -> Result<(), DefinitionError> {
    let is_alias = !check.alias_node.is_empty() || !check.alias_service.is_empty();
    let runs = [&check.http, &check.h2ping, &check.tcp, &check.udp, &check.grpc, &check.os_service];
    let runs = !check.script_args.is_empty() || runs.iter().any(|text| !text.is_empty());
    if check.interval.0 > 0 && check.ttl.0 > 0 {
        return Err(DefinitionError::Check("Interval and TTL cannot both be specified".to_owned()));
    }
    if runs && check.interval.0 <= 0 {
        return Err(DefinitionError::Check(
            "Interval must be > 0 for Script, HTTP, H2PING, TCP or UDP checks".to_owned(),
        ));
    }
    if runs && is_alias {
        return Err(DefinitionError::Check("Interval cannot be set for Alias checks".to_owned()));
    }
    if is_alias && check.ttl.0 != 0 {
        return Err(DefinitionError::Check("TTL must be not be set for Alias checks".to_owned()));
    }
    if !runs && !is_alias && check.ttl.0 <= 0 {
        return Err(DefinitionError::Check("TTL must be > 0 for TTL checks".to_owned()));
    }
    if check.output_max_size < 0 {
        return Err(DefinitionError::Check("MaxOutputMaxSize must be positive".to_owned()));
    }
    // Such a check would never warn. Unset, both are 0.
    if check.failures_before_warning > check.failures_before_critical {
        return Err(DefinitionError::Check(
            "FailuresBeforeWarning can't be higher than FailuresBeforeCritical".to_owned(),
        ));
    }
    Ok(())
}

/// Converts a valid check. If a stored one names several things to do, the first in Consul's order counts.
fn converted(body: api::AgentCheckDefinition) -> CheckDefinition {
    let count = |given: i64| u32::try_from(given.max(0)).unwrap_or(u32::MAX);
    let critical = count(body.failures_before_critical);
    let thresholds = Thresholds {
        success_before_passing: count(body.success_before_passing),
        failures_before_warning: match count(body.failures_before_warning) {
            0 => critical,
            given => given,
        },
        failures_before_critical: critical,
    };
    CheckDefinition {
        id: body.id.clone(),
        name: body.name.clone(),
        notes: body.notes.clone(),
        service_id: body.service_id.clone(),
        status: CheckStatus::from_word(&body.status),
        interval: body.interval.to_std(),
        timeout: body.timeout.to_std(),
        interval_text: body.interval.to_string(),
        timeout_text: body.timeout.to_string(),
        thresholds,
        deregister_after: (body.deregister_critical_service_after.0 > 0)
            .then(|| body.deregister_critical_service_after.to_std()),
        token: (&*body.token).into(),
        output_bytes_max: usize::try_from(body.output_max_size).ok().filter(|size| *size > 0),
        check: check(body),
    }
}

fn check(body: api::AgentCheckDefinition) -> Check {
    let tls = Tls { server_name: body.tls_server_name, skip_verify: body.tls_skip_verify };
    let repeats = body.interval.0 > 0;
    if body.ttl.0 > 0 {
        return Check::Ttl(body.ttl.to_std());
    }
    if repeats && !body.http.is_empty() {
        let headers = body.header.into_iter();
        return Check::Http(Http {
            url: body.http,
            method: if body.method.is_empty() { "GET".to_owned() } else { body.method },
            headers: headers
                .flat_map(|(name, values)| values.into_iter().map(move |value| (name.clone(), value)))
                .collect(),
            body: body.body,
            follow_redirects: !body.disable_redirects,
            tls,
        });
    }
    if repeats && !body.tcp.is_empty() {
        return Check::Tcp(Target { address: body.tcp, tls: body.tcp_use_tls.then_some(tls) });
    }
    if repeats && !body.udp.is_empty() {
        return Check::Udp(body.udp);
    }
    if repeats && !body.grpc.is_empty() {
        return Check::Grpc(Grpc { endpoint: body.grpc, tls: body.grpc_use_tls.then_some(tls) });
    }
    if repeats && !body.script_args.is_empty() && !body.docker_container_id.is_empty() {
        return Check::Docker(Docker { container: body.docker_container_id, arguments: body.script_args });
    }
    if repeats && !body.script_args.is_empty() {
        return Check::Script(body.script_args);
    }
    if repeats && !body.h2ping.is_empty() {
        let uses_tls = body.h2ping_use_tls.unwrap_or(true);
        return Check::H2Ping(Target { address: body.h2ping, tls: uses_tls.then_some(tls) });
    }
    if repeats && !body.os_service.is_empty() {
        return Check::OsService(body.os_service);
    }
    Check::Alias(Alias { node: body.alias_node, service_id: body.alias_service })
}

#[cfg(test)]
mod tests {
    use quorate_api::go_json;

    use super::*;

    pub(super) fn service_error(json: &str) -> String {
        let body: api::ServiceDefinition = go_json::from_slice(json.as_bytes()).unwrap();
        ServiceDefinition::try_from(body).map_or_else(|error| error.to_string(), |_| "accepted".to_owned())
    }

    pub(super) fn check_error(json: &str) -> String {
        let body: api::AgentCheckDefinition = go_json::from_slice(json.as_bytes()).unwrap();
        CheckDefinition::try_from(body).map_or_else(|error| error.to_string(), |_| "accepted".to_owned())
    }

    #[test]
    fn only_a_stored_service_may_have_a_very_long_name() {
        let body = api::ServiceDefinition { name: "n".repeat(5_000), ..Default::default() };
        assert!(ServiceDefinition::try_from(body.clone()).is_err());
        assert!(ServiceDefinition::of_stored(body).is_ok());
    }

    #[test]
    fn only_a_stored_check_may_have_very_many_headers() {
        let headers: Vec<_> = (0..2_000).map(|number| format!(r#""h{number}":["a"]"#)).collect();
        let json = format!(r#"{{"Name":"c","HTTP":"x","Interval":"1s","Header":{{{}}}}}"#, headers.join(","));
        assert_eq!(check_error(&json), "Invalid check: 2000 headers exceed the limit of 1024");
        assert_eq!(service_error(&format!(r#"{{"Name":"s","Check":{json}}}"#)), check_error(&json));
        assert!(CheckDefinition::of_stored(go_json::from_slice(json.as_bytes()).unwrap()).is_ok());
    }

    #[test]
    fn checks_that_contradict_themselves_are_refused() {
        let alias = "Invalid check: Interval cannot be set for Alias checks";
        let order = "Invalid check: FailuresBeforeWarning can't be higher than FailuresBeforeCritical";
        for (more, words) in [
            (r#""HTTP":"x","Interval":"1s","AliasService":"y""#, alias),
            (r#""TTL":"1s","FailuresBeforeWarning":3"#, order),
            (r#""TTL":"1s","FailuresBeforeCritical":-2"#, order),
            (r#""TTL":"1s","FailuresBeforeWarning":3,"FailuresBeforeCritical":3"#, "accepted"),
        ] {
            assert_eq!(check_error(&format!(r#"{{"Name":"c",{more}}}"#)), words, "{more}");
        }
    }

    #[test]
    fn addresses_have_the_family_that_their_tag_names() {
        for (purpose, address, words) in [
            ("lan_ipv4", "::1", "Service tagged address \"lan_ipv4\" must be a valid ipv4 address"),
            ("lan_ipv6", "::ffff:1.2.3.4", "Service tagged address \"lan_ipv6\" must be a valid ipv6 address"),
            ("lan_ipv4", "::ffff:1.2.3.4", "accepted"),
            ("lan", "x", "accepted"),
        ] {
            let json = format!(r#"{{"Name":"a","TaggedAddresses":{{"{purpose}":{{"Address":"{address}"}}}}}}"#);
            assert_eq!(service_error(&json), words);
        }
        let body = br#"{"Name":"a","Address":"::ffff:1.2.3.4"}"#;
        let body: api::ServiceDefinition = go_json::from_slice(body).unwrap();
        let made = ServiceDefinition::try_from(body).unwrap();
        assert!(made.service.tagged_addresses.keys().eq(["lan_ipv4", "wan_ipv4"]));
    }
}
