//! Gives an agent its certificate and configuration for an intro token. The messages are protobuf in a string of bytes.

use quorate_archive::structs::Wire as _;
use quorate_base::msgpack::Value;
use quorate_protocol::{Refusal, calls};
use quorate_state::ServiceRoot;
use serde_json::{Value as Json, json};

use super::ca::Roots;
use super::sign::{Issued, configured_roots, newcomer, ns};
use crate::access::auto_config::{ACL, GOSSIP, SETTINGS};
use crate::fields::Binary;
use crate::protobuf::Type::{Duration as Time, Embedded, Flag, Message, Number, Repeated, Text};
use crate::protobuf::{self, Schema};
use crate::serve::context::{Context, Outcome, Output};

const REQUEST: Schema = &[
    (1, "Datacenter", Text),
    (2, "Node", Text),
    (4, "Segment", Text),
    (5, "JWT", Text),
    (7, "CSR", Text),
    (8, "Partition", Text),
];

const RESPONSE: Schema = &[
    (1, "Config", Message(CONFIG)),
    (2, "CARoots", Message(ROOTS)),
    (3, "Certificate", Message(CERTIFICATE)),
    (4, "ExtraCACertificates", Repeated(&Text)),
];

const CONFIG: Schema = &[
    (1, "Datacenter", Text),
    (2, "PrimaryDatacenter", Text),
    (3, "NodeName", Text),
    (5, "ACL", Message(ACL)),
    (7, "Gossip", Message(GOSSIP)),
    (8, "TLS", Message(&[(1, "VerifyOutgoing", Flag), (2, "VerifyServerHostname", Flag)])),
];

const ROOTS: Schema = &[
    (1, "ActiveRootID", Text),
    (2, "TrustDomain", Text),
    (3, "Roots", Repeated(&Message(ROOT))),
    (4, "QueryMeta", Message(&[(1, "Index", Number), (2, "LastContact", Time), (3, "KnownLeader", Flag)])),
];

const ROOT: Schema = &[
    (1, "ID", Text),
    (2, "Name", Text),
    (3, "SerialNumber", Number),
    (4, "SigningKeyID", Text),
    (5, "ExternalTrustDomain", Text),
    (6, "NotBefore", Time),
    (7, "NotAfter", Time),
    (8, "RootCert", Text),
    (9, "IntermediateCerts", Repeated(&Text)),
    (12, "Active", Flag),
    (13, "RotatedOutAt", Time),
    (14, "PrivateKeyType", Text),
    (15, "PrivateKeyBits", Number),
    (16, "RaftIndex", Embedded(INDEXES)),
];

const CERTIFICATE: Schema = &[
    (1, "SerialNumber", Text),
    (2, "CertPEM", Text),
    (6, "Agent", Text),
    (7, "AgentURI", Text),
    (8, "ValidAfter", Time),
    (9, "ValidBefore", Time),
    (10, "EnterpriseMeta", Message(&[])),
    (11, "RaftIndex", Embedded(INDEXES)),
];

const INDEXES: Schema = &[(1, "CreateIndex", Number), (2, "ModifyIndex", Number)];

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
