//! Gives an agent its certificate and configuration for an intro token. The messages are protobuf in a string of bytes.

use quorate_archive::structs::Wire as _;
use quorate_base::msgpack::Value;
use quorate_base::schema::Shape::{Bool, Duration as Time, Embedded, Int, List, Record, Text};
use quorate_base::schema::catalog::STAMP;
use quorate_base::schema::{Field, TEXTS, tagged};
use quorate_protocol::{Refusal, calls};
use quorate_state::ServiceRoot;
use serde_json::{Value as Json, json};

use super::ca::Roots;
use super::sign::{Issued, configured_roots, newcomer, ns};
use crate::access::auto_config::{ACL, GOSSIP, SETTINGS};
use crate::fields::Binary;
use crate::protobuf;
use crate::serve::context::{Context, Outcome, Output};

const REQUEST: &[Field] = &[
    tagged(1, "Datacenter", Text),
    tagged(2, "Node", Text),
    tagged(4, "Segment", Text),
    tagged(5, "JWT", Text),
    tagged(7, "CSR", Text),
    tagged(8, "Partition", Text),
];

const RESPONSE: &[Field] = &[
    tagged(1, "Config", Record(CONFIG)),
    tagged(2, "CARoots", Record(ROOTS)),
    tagged(3, "Certificate", Record(CERTIFICATE)),
    tagged(4, "ExtraCACertificates", TEXTS),
];

const CONFIG: &[Field] = &[
    tagged(1, "Datacenter", Text),
    tagged(2, "PrimaryDatacenter", Text),
    tagged(3, "NodeName", Text),
    tagged(5, "ACL", Record(ACL)),
    tagged(7, "Gossip", Record(GOSSIP)),
    tagged(8, "TLS", Record(&[tagged(1, "VerifyOutgoing", Bool), tagged(2, "VerifyServerHostname", Bool)])),
];

const ROOTS: &[Field] = &[
    tagged(1, "ActiveRootID", Text),
    tagged(2, "TrustDomain", Text),
    tagged(3, "Roots", List(&Record(ROOT))),
    tagged(
        4,
        "QueryMeta",
        Record(&[tagged(1, "Index", Int), tagged(2, "LastContact", Time), tagged(3, "KnownLeader", Bool)]),
    ),
];

const ROOT: &[Field] = &[
    tagged(1, "ID", Text),
    tagged(2, "Name", Text),
    tagged(3, "SerialNumber", Int),
    tagged(4, "SigningKeyID", Text),
    tagged(5, "ExternalTrustDomain", Text),
    tagged(6, "NotBefore", Time),
    tagged(7, "NotAfter", Time),
    tagged(8, "RootCert", Text),
    tagged(9, "IntermediateCerts", TEXTS),
    tagged(12, "Active", Bool),
    tagged(13, "RotatedOutAt", Time),
    tagged(14, "PrivateKeyType", Text),
    tagged(15, "PrivateKeyBits", Int),
    tagged(16, "RaftIndex", Embedded(STAMP)),
];

const CERTIFICATE: &[Field] = &[
    tagged(1, "SerialNumber", Text),
    tagged(2, "CertPEM", Text),
    tagged(6, "Agent", Text),
    tagged(7, "AgentURI", Text),
    tagged(8, "ValidAfter", Time),
    tagged(9, "ValidBefore", Time),
    tagged(10, "EnterpriseMeta", Record(&[])),
    tagged(11, "RaftIndex", Embedded(STAMP)),
];

pub(super) async fn introduce(context: &Context, arguments: &Value<'_>) -> Outcome {
    let malformed = || Refusal::Rejected("the request is not valid protobuf".to_owned());
    let request = protobuf::decode(arguments.bytes(), REQUEST).ok_or_else(malformed)?;
    let text = |name: &str| request[name].as_str().unwrap_or_default();
    if !text("Segment").is_empty() || !["", "default"].contains(&text("Partition")) {
        return Err(Refusal::Rejected("Quorate has no segments and no partitions".to_owned()));
    }
    let node = text("Node");
    let applicant = newcomer(&context.to(text("Datacenter")), text("CSR"))?;
    if applicant.names.node != node {
        return Err(Refusal::Rejected("the signing request is for a different node".to_owned()));
    }
    let roots = Roots::ask(context).await?;
    let grant = context.send(calls::introduce(applicant, text("JWT").into())).await?;
    let issued = Issued::new(context, grant.certificate).await?;
    let file = grant.configuration.and_then(|file| quorate_json::from_str::<Json>(&file.exposed).ok());
    let response = json!({
        "Config": config(context, node, &file.ok_or_else(Refusal::wrong_reply)?),
        "CARoots": {
            "ActiveRootID": roots.active_id,
            "TrustDomain": roots.trust_domain,
            "Roots": roots.all.iter().map(root).collect::<Json>(),
            "QueryMeta": {"Index": roots.index, "LastContact": 0, "KnownLeader": true},
        },
        "Certificate": certificate(node, &issued),
        "ExtraCACertificates": configured_roots(context),
    });
    Ok(Output::of(Binary(&protobuf::encode(&response, RESPONSE))))
}

/// The settings in the file that one of our own agents would get.
fn config(context: &Context, node: &str, file: &Json) -> Json {
    let mut config = json!({
        "Datacenter": context.datacenter(),
        "PrimaryDatacenter": context.node().primary_datacenter(),
        "NodeName": node,
        // In a file these are on unless it says otherwise, but in protobuf they would be off.
        "Gossip": {"Encryption": {"VerifyIncoming": true, "VerifyOutgoing": true}},
        "TLS": {"VerifyOutgoing": true, "VerifyServerHostname": context.settings().tls.verifies_server_name()},
    });
    for (place, key) in SETTINGS {
        if let Some(value) = key.split('.').try_fold(file, |object, name| object.get(name)) {
            *place.split('/').skip(1).fold(&mut config, |object, name| &mut object[name]) = value.clone();
        }
    }
    config
}

fn root(root: &ServiceRoot) -> Json {
    let mut fields = root.write();
    fields["NotBefore"] = ns(root.not_before_ms).into();
    fields["NotAfter"] = ns(root.not_after_ms).into();
    fields["RotatedOutAt"] = ns(root.rotated_out_ms).into();
    fields
}

fn certificate(node: &str, Issued { chain, certificate, index }: &Issued) -> Json {
    json!({
        "SerialNumber": certificate.serial_number(),
        "CertPEM": chain,
        "Agent": node,
        "AgentURI": certificate.uri,
        "ValidAfter": ns(certificate.valid_ms.start),
        "ValidBefore": ns(certificate.valid_ms.end),
        "EnterpriseMeta": {},
        "CreateIndex": index,
        "ModifyIndex": index,
    })
}
