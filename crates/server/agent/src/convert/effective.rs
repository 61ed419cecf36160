//! Refuses a new check of which a part would have no effect. Stored checks are not held to this: without its check, a
//! service would pass.
//!
//! A field with its zero value says nothing, since many clients send all fields.

use std::collections::BTreeMap;

use quorate_api::check::CheckDefinition as CatalogDefinition;
use quorate_api::{AgentCheckDefinition, ServiceDefinition};

use super::{checks_of, id_of};
use crate::error::DefinitionError;

/// Why a check would not do what it says.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ineffective {
    #[error("it has no target, such as HTTP or TCP, and TTL must be > 0 for TTL checks")]
    Dropped,
    #[error("{0} and {1} cannot both be specified; a check does one thing, so define two")]
    TwoKinds(&'static str, &'static str),
    #[error("{0} must not be negative")]
    Negative(&'static str),
    #[error("{0} is less than a millisecond; a number counts nanoseconds, so write a text such as \"5s\"")]
    Unit(&'static str),
    #[error("{field} has no effect without {needs}")]
    Unused { field: &'static str, needs: &'static str },
    #[error("ServiceID is {0:?}, but the check is part of a different service")]
    OtherService(String),
    #[error("ProxyHTTP and ProxyGRPC have no effect; set Expose.Checks in the service's proxy")]
    Proxied,
    #[error("{0} takes a host and a port, without a user, a password or a query")]
    Login(&'static str),
    #[error("two different checks have the ID {0:?}")]
    SameId(String),
}

/// Checks all checks of a service, but not those of its sidecar.
pub(super) fn service(body: &ServiceDefinition) -> Result<(), Ineffective> {
    if body.check == Some(Default::default()) {
        return Err(Ineffective::Dropped);
    }
    for given in body.check.iter().chain(&body.checks) {
        if !["", id_of(body), &body.name].contains(&&*given.service_id) {
            return Err(Ineffective::OtherService(given.service_id.clone()));
        }
        if !given.proxy_http.is_empty() || !given.proxy_grpc.is_empty() {
            return Err(Ineffective::Proxied);
        }
    }
    let checks = checks_of(body);
    let mut by_id = BTreeMap::new();
    for given in &checks {
        check(given)?;
        if by_id.insert(&given.id, given).is_some_and(|earlier| earlier != given) {
            return Err(Ineffective::SameId(given.id.clone()));
        }
    }
    Ok(())
}

/// Checks one check that is valid otherwise.
pub(super) fn check(check: &AgentCheckDefinition) -> Result<(), Ineffective> {
    one_kind(check)?;
    possible_numbers(check)?;
    // Outputs have the address, and everybody can read them.
    let addresses = [("TCP", &check.tcp), ("UDP", &check.udp), ("GRPC", &check.grpc), ("H2PING", &check.h2ping)];
    if let Some((field, _)) = addresses.into_iter().find(|(_, address)| address.contains(['@', '?'])) {
        return Err(Ineffective::Login(field));
    }
    no_unused_fields(check)
}

/// Refuses a definition for the catalog that contradicts itself. It is stored whole, for an outside monitor to run, so it
/// may have fields that our checks would not use: Terraform sends a `Method` for every kind.
pub fn validate_for_catalog(definition: CatalogDefinition) -> Result<(), DefinitionError> {
    let check = AgentCheckDefinition {
        http: definition.http,
        tcp: definition.tcp,
        udp: definition.udp,
        grpc: definition.grpc,
        h2ping: definition.h2ping,
        script_args: definition.script_args,
        os_service: definition.os_service,
        ttl: definition.ttl,
        interval: definition.interval,
        timeout: definition.timeout,
        deregister_critical_service_after: definition.deregister_critical_service_after,
        ..Default::default()
    };
    Ok(one_kind(&check).and_then(|()| possible_numbers(&check))?)
}

impl From<Ineffective> for DefinitionError {
    fn from(problem: Ineffective) -> Self {
        Self::Check(problem.to_string())
    }
}

fn one_kind(check: &AgentCheckDefinition) -> Result<(), Ineffective> {
    let kinds = [
        ("HTTP", !check.http.is_empty()),
        ("TCP", !check.tcp.is_empty()),
        ("UDP", !check.udp.is_empty()),
        ("GRPC", !check.grpc.is_empty()),
        ("H2PING", !check.h2ping.is_empty()),
        ("Args", !check.script_args.is_empty()),
        ("OSService", !check.os_service.is_empty()),
    ];
    let mut given = kinds.into_iter().filter(|(_, is_given)| *is_given);
    match (given.next(), given.next()) {
        (Some((one, _)), Some((other, _))) => Err(Ineffective::TwoKinds(one, other)),
        _ => Ok(()),
    }
}

fn possible_numbers(check: &AgentCheckDefinition) -> Result<(), Ineffective> {
    let durations = [
        ("TTL", check.ttl),
        ("Interval", check.interval),
        ("Timeout", check.timeout),
        ("DeregisterCriticalServiceAfter", check.deregister_critical_service_after),
    ];
    if let Some((field, _)) = durations.into_iter().find(|(_, duration)| duration.lacks_unit()) {
        return Err(Ineffective::Unit(field));
    }
    let counts = [
        ("SuccessBeforePassing", check.success_before_passing),
        ("FailuresBeforeWarning", check.failures_before_warning),
        ("FailuresBeforeCritical", check.failures_before_critical),
    ];
    let mut numbers = durations.into_iter().map(|(field, duration)| (field, duration.0)).chain(counts);
    numbers.find(|(_, number)| *number < 0).map_or(Ok(()), |(field, _)| Err(Ineffective::Negative(field)))
}

fn no_unused_fields(check: &AgentCheckDefinition) -> Result<(), Ineffective> {
    let http = ("HTTP", !check.http.is_empty());
    let arguments = ("Args", !check.script_args.is_empty());
    let h2ping_has_tls = !check.h2ping.is_empty() && check.h2ping_use_tls != Some(false);
    let has_tls = !check.http.is_empty() || check.tcp_use_tls || check.grpc_use_tls || h2ping_has_tls;
    let tls = ("HTTP, TCPUseTLS, GRPCUseTLS or H2PingUseTLS", has_tls);
    // An alias on this node is never run. Nomad reports its scripts to TTL checks, and leaves their `Timeout` in.
    let runs = ("AliasNode, in an alias check", check.alias_service.is_empty() || !check.alias_node.is_empty());
    let fields = [
        // Some clients fill in the default for every kind.
        ("Method", !matches!(&*check.method, "" | "GET"), http),
        ("Header", !check.header.is_empty(), http),
        ("Body", !check.body.is_empty(), http),
        ("DisableRedirects", check.disable_redirects, http),
        ("TCPUseTLS", check.tcp_use_tls, ("TCP", !check.tcp.is_empty())),
        ("GRPCUseTLS", check.grpc_use_tls, ("GRPC", !check.grpc.is_empty())),
        ("H2PingUseTLS", check.h2ping_use_tls == Some(true), ("H2PING", !check.h2ping.is_empty())),
        ("TLSServerName", !check.tls_server_name.is_empty(), tls),
        ("DockerContainerID", !check.docker_container_id.is_empty(), arguments),
        ("Shell", !check.shell.is_empty(), arguments),
        ("Interval", check.interval.0 != 0, runs),
        ("Timeout", check.timeout.0 != 0, runs),
        (
            "DeregisterCriticalServiceAfter",
            check.deregister_critical_service_after.0 != 0,
            ("ServiceID", !check.service_id.is_empty()),
        ),
    ];
    match fields.into_iter().find(|(_, is_given, (_, is_met))| *is_given && !is_met) {
        Some((field, _, (needs, _))) => Err(Ineffective::Unused { field, needs }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::go_json;

    use crate::convert::tests::{check_error, service_error};
    use crate::definition::{CheckDefinition, ServiceDefinition};

    /// The errors for a check in each place where a service can have it.
    fn errors_in_service(check: &str) -> [String; 3] {
        let sidecar = format!(r#""Connect":{{"SidecarService":{{"Check":{check}}}}}"#);
        [format!(r#""Check":{check}"#), format!(r#""Checks":[{check}]"#), sidecar]
            .map(|more| service_error(&format!(r#"{{"Name":"web","Port":1,{more}}}"#)))
    }

    #[test]
    fn a_check_with_only_a_zero_duration_is_refused() {
        for check in [r#"{"TTL":"0s"}"#, r#"{"ttl":0}"#, r#"{"Interval":"0","HTTP":""}"#, r#"{"Timeout":"0ms"}"#] {
            for error in errors_in_service(check) {
                assert!(error.ends_with(" TTL must be > 0 for TTL checks"), "{check}: {error}");
            }
        }
    }

    #[test]
    fn a_check_that_says_nothing_is_no_check() {
        let zeros = r#"{"HTTP":"","Header":null,"TTL":0,"Interval":0,"Timeout":0,"DeregisterCriticalServiceAfter":0}"#;
        for check in ["null", "{}", r#"{"TLSSkipVerify":false}"#, zeros, &zeros.replace('0', "null")] {
            let body: quorate_api::ServiceDefinition =
                go_json::from_slice(format!(r#"{{"Name":"web","Check":{check}}}"#).as_bytes()).unwrap();
            assert_eq!(ServiceDefinition::try_from(body).unwrap().checks, [], "{check}");
        }
    }

    #[test]
    fn a_part_without_effect_is_refused_unless_it_is_stored() {
        for (fields, words) in [
            (r#""HTTP":"x","TCP":"y","Interval":"1s""#, "HTTP and TCP cannot both be specified"),
            (r#""GRPC":"x","Args":["y"],"Interval":"1s""#, "GRPC and Args cannot both be specified"),
            (r#""HTTP":"x","Interval":"1s","TTL":"-1s""#, "TTL must not be negative"),
            (r#""TTL":"1s","Interval":"-1s""#, "Interval must not be negative"),
            (r#""TCP":"x","Interval":"1s","Timeout":"-1s""#, "Timeout must not be negative"),
            (r#""TTL":"1s","DeregisterCriticalServiceAfter":"-1m""#, "DeregisterCriticalServiceAfter must not be"),
            (r#""TTL":"1s","SuccessBeforePassing":-1"#, "SuccessBeforePassing must not be negative"),
            (r#""UDP":"x:1/?password=p","Interval":"1s""#, "UDP takes a host and a port"),
            (r#""TCP":"u:p@x:1","Interval":"1s""#, "TCP takes a host and a port"),
            (r#""TCP":"x","Interval":"1s","Method":"POST""#, "Method has no effect without HTTP"),
            (r#""GRPC":"x","Interval":"1s","Header":{"a":["b"]}"#, "Header has no effect without HTTP"),
            (r#""TTL":30"#, "TTL is less than a millisecond"),
            (r#""TTL":"1s","Body":"b""#, "Body has no effect without HTTP"),
            (r#""TTL":"1s","DisableRedirects":true"#, "DisableRedirects has no effect without HTTP"),
            (r#""GRPC":"x","Interval":"1s","TCPUseTLS":true"#, "TCPUseTLS has no effect without TCP"),
            (r#""TCP":"x","Interval":"1s","GRPCUseTLS":true"#, "GRPCUseTLS has no effect without GRPC"),
            (r#""TCP":"x","Interval":"1s","H2PingUseTLS":true"#, "H2PingUseTLS has no effect without H2PING"),
            (r#""TCP":"x","Interval":"1s","TLSServerName":"n""#, "TLSServerName has no effect without HTTP, TCPUseTLS"),
            (r#""HTTP":"x","Interval":"1s","DockerContainerID":"c""#, "DockerContainerID has no effect without Args"),
            (r#""TTL":"1s","Shell":"sh""#, "Shell has no effect without Args"),
            (r#""AliasService":"s","Interval":"1s""#, "Interval has no effect without"),
            (r#""AliasService":"s","Timeout":"1s""#, "Timeout has no effect without"),
        ] {
            let check = format!(r#"{{"Name":"c",{fields}}}"#);
            for error in errors_in_service(&check).into_iter().chain([check_error(&check)]) {
                assert!(error.starts_with("Invalid check") && error.contains(words), "{fields}: {error}");
            }
            assert!(CheckDefinition::of_stored(go_json::from_slice(check.as_bytes()).unwrap()).is_ok(), "{fields}");
            let service = format!(r#"{{"Name":"web","Port":1,"Connect":{{"SidecarService":{{"Check":{check}}}}}}}"#);
            assert!(ServiceDefinition::of_stored(go_json::from_slice(service.as_bytes()).unwrap()).is_ok(), "{fields}");
        }
    }

    /// Nomad passes it on whether or not the check uses TLS.
    #[test]
    fn a_check_without_tls_may_skip_the_verification() {
        let body = go_json::from_request(br#"{"Name":"c","GRPC":"x:1","Interval":"1s","TLSSkipVerify":true}"#);
        let body: quorate_api::AgentCheckDefinition = body.unwrap();
        assert!(CheckDefinition::try_from(body).is_ok());
    }

    #[test]
    fn a_check_must_fit_its_place() {
        let of_node = check_error(r#"{"Name":"c","TTL":"1s","DeregisterCriticalServiceAfter":"1m"}"#);
        assert_eq!(of_node, "Invalid check: DeregisterCriticalServiceAfter has no effect without ServiceID");
        for (checks, words) in [
            (r#"{"TTL":"1s","ServiceID":"db"}"#, r#"ServiceID is "db", but"#),
            (r#"{"TTL":"1s","ProxyHTTP":"x"}"#, "ProxyHTTP"),
            (r#"{"CheckID":"a","TTL":"1s"},{"CheckID":"a","TTL":"2s"}"#, r#"two different checks have the ID "a""#),
        ] {
            let error = service_error(&format!(r#"{{"Name":"web","Checks":[{checks}]}}"#));
            assert!(error.contains(words), "{checks}: {error}");
        }
    }

    #[test]
    fn a_duration_of_a_different_type_is_refused() {
        for check in [r#"{"TTL":true}"#, r#"{"TCP":"x","Interval":"1s","Timeout":["1s"]}"#] {
            let body = format!(r#"{{"Name":"web","Check":{check}}}"#);
            assert!(go_json::from_slice::<quorate_api::ServiceDefinition>(body.as_bytes()).is_err(), "{check}");
        }
    }

    #[test]
    fn a_definition_for_the_catalog_must_not_contradict_itself() {
        let is_valid = |json: &str| super::validate_for_catalog(go_json::from_slice(json.as_bytes()).unwrap()).is_ok();
        assert!(!is_valid(r#"{"HTTP":"x","TCP":"y"}"#) && !is_valid(r#"{"TCP":"x","Interval":"-1s"}"#));
        assert!(is_valid(r#"{"TCP":"x","Method":"GET","Interval":"1s","Timeout":"0s"}"#) && is_valid("{}"));
    }

    #[test]
    fn what_real_clients_send_is_accepted() {
        for check in [
            // Nomad's scripts, and consul-k8s.
            r#"{"TTL":"41s","Timeout":"2s","SuccessBeforePassing":1,"FailuresBeforeCritical":1}"#,
            r#"{"HTTP":"x","Interval":"1s","TTL":"0s","Timeout":"0s","H2PingUseTLS":false,"TLSSkipVerify":true}"#,
            r#"{"DockerContainerID":"c","Shell":"/bin/sh","Args":["a"],"Interval":"1s"}"#,
            r#"{"AliasNode":"n","AliasService":"s","Interval":"1s"}"#,
            r#"{"H2PING":"x","Interval":"1s","TLSSkipVerify":true}"#,
            r#"{"TCP":"x","Interval":"1s","Method":"GET"}"#,
        ] {
            assert_eq!(errors_in_service(check), ["accepted"; 3], "{check}");
        }
    }
}
