//! The messages of `auto_config`. They are protobuf, and Consul's agent saves the response as JSON.

use quorate_base::schema::Shape::{Bool, List, Record, Text};
use quorate_base::schema::{Field, TEXTS, tagged};
use quorate_protocol::Grant;
use quorate_state::Secret;
use serde_json::{Value as Json, json};

use super::grant;
use super::grant::InvalidGrant;
use crate::protobuf;

/// The longest response. One with ten roots has about 20 KB.
const RESPONSE_BYTES_MAX: usize = 256 << 10;

const RESPONSE: &[Field] = &[
    tagged(1, "Config", Record(&[tagged(5, "ACL", Record(ACL)), tagged(7, "Gossip", Record(GOSSIP))])),
    tagged(
        2,
        "CARoots",
        Record(&[tagged(3, "Roots", List(&Record(&[tagged(8, "RootCert", Text), tagged(12, "Active", Bool)])))]),
    ),
    tagged(3, "Certificate", Record(&[tagged(2, "CertPEM", Text)])),
];

pub(crate) const ACL: &[Field] = &[
    tagged(1, "Enabled", Bool),
    tagged(2, "PolicyTTL", Text),
    tagged(3, "RoleTTL", Text),
    tagged(4, "TokenTTL", Text),
    tagged(5, "DownPolicy", Text),
    tagged(6, "DefaultPolicy", Text),
    tagged(7, "EnableKeyListPolicy", Bool),
    tagged(8, "Tokens", Record(&[tagged(5, "Agent", Text)])),
];

pub(crate) const GOSSIP: &[Field] = &[
    tagged(
        1,
        "Encryption",
        Record(&[tagged(1, "Key", Text), tagged(2, "VerifyIncoming", Bool), tagged(3, "VerifyOutgoing", Bool)]),
    ),
    tagged(2, "RetryJoinLAN", TEXTS),
];

/// What an agent takes from a response's `Config`, and its key in a configuration file.
pub(crate) const SETTINGS: [(&str, &str); 12] = [
    ("/ACL/Enabled", "acl.enabled"),
    ("/ACL/PolicyTTL", "acl.policy_ttl"),
    ("/ACL/RoleTTL", "acl.role_ttl"),
    ("/ACL/TokenTTL", "acl.token_ttl"),
    ("/ACL/DownPolicy", "acl.down_policy"),
    ("/ACL/DefaultPolicy", "acl.default_policy"),
    ("/ACL/EnableKeyListPolicy", "acl.enable_key_list_policy"),
    ("/ACL/Tokens/Agent", "acl.tokens.agent"),
    ("/Gossip/Encryption/Key", "encrypt"),
    ("/Gossip/Encryption/VerifyIncoming", "encrypt_verify_incoming"),
    ("/Gossip/Encryption/VerifyOutgoing", "encrypt_verify_outgoing"),
    ("/Gossip/RetryJoinLAN", "retry_join"),
];

pub(super) fn request(datacenter: &str, node: &str, intro_token: &Secret, signing_request: &str) -> Vec<u8> {
    protobuf::encode_texts(&[(1, datacenter), (2, node), (5, &intro_token.exposed), (7, signing_request)])
}

pub(super) fn response(bytes: &[u8]) -> Result<Grant, InvalidGrant> {
    if bytes.len() > RESPONSE_BYTES_MAX {
        return Err(
            format!("the configuration has {} bytes, and the limit is {RESPONSE_BYTES_MAX}", bytes.len()).into()
        );
    }
    read(&protobuf::decode(bytes, RESPONSE).ok_or("the configuration is not valid protobuf")?)
}

/// The grant and the private key in the file `auto-config.json` of Consul's agent.
pub fn saved_auto_config(json: &str) -> Result<(Grant, Secret), InvalidGrant> {
    let saved: Json = quorate_json::from_str(json)?;
    let key = saved["Certificate"]["PrivateKeyPEM"].as_str().filter(|key| !key.is_empty());
    Ok((read(&saved)?, key.ok_or("it has no private key")?.into()))
}

fn read(response: &Json) -> Result<Grant, InvalidGrant> {
    let certificate = response["Certificate"]["CertPEM"].as_str().ok_or("it has no certificate")?;
    let roots = response["CARoots"]["Roots"].as_array().into_iter().flatten();
    let roots = roots.map(|root| (root["RootCert"].as_str().unwrap_or_default(), root["Active"] == true));
    let mut file = json!({});
    for (place, key) in SETTINGS {
        if let Some(value) = response["Config"].pointer(place).filter(|value| !value.is_null() && *value != "") {
            *key.split('.').fold(&mut file, |object, name| &mut object[name]) = value.clone();
        }
    }
    Ok(Grant {
        configuration: Some(Secret { exposed: format!("{file:#}\n") }),
        token: file["acl"]["tokens"]["agent"].as_str().map(Secret::from),
        ..grant::new(certificate.to_owned(), roots.collect())?
    })
}
