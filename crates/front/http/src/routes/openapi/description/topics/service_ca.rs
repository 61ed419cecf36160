//! The CA for services.

use serde_json::Value;

use super::prelude::*;

const INTRODUCTION: &str = "
The servers' certificate authority gives each service a certificate for mutual TLS. They need `connect.enabled`.
[The CA for services](../../operating/service-ca.md) explains renewals and the rotation of roots.";

pub(super) fn topic() -> Topic {
    let operations = [
        get("/v1/agent/connect/ca/leaf/{service}", "read_leaf_certificate", "Get a certificate for a service")
            .about(
                "The agent makes the key, caches the certificate and renews it. Wait with `index` to get the next one.",
            )
            .path("service", text(), "The service's name.")
            .answers(leaf(), "The certificate with its key.")
            .fails(429, "The leader is at its limit of signatures.")
            .fails(500, "The name can't be part of a SPIFFE id."),
        get("/v1/agent/connect/ca/roots", "read_cached_roots", "Get the trusted roots from the agent")
            .about("Services should use this route: the agent's copy outlasts an outage of the servers.")
            .answers(roots(), "The roots.")
            .header("Age", "For how many seconds the agent has been cut off from the servers."),
        get("/v1/connect/ca/roots", "read_roots", "Get the trusted roots from the servers")
            .answers(roots(), "The roots.")
            .answers_as(200, "application/pem-certificate-chain", text(), ""),
        get("/v1/connect/ca/configuration", "read_ca_configuration", "Read the settings of the CA")
            .answers(configuration(), "The settings, including your own `PrivateKey`."),
        put("/v1/connect/ca/configuration", "write_ca_configuration", "Replace the settings of the CA")
            .about("A different key or root certificate rotates the root.")
            .body(configuration())
            .answers_empty(200, "The settings are in effect.")
            .fails(500, "A setting is invalid."),
    ];
    let operations = operations.map(Operation::in_mesh).into();
    Topic { name: "service-ca", title: "Certificates for services", introduction: INTRODUCTION, operations }
}

fn leaf() -> Value {
    object(
        "LeafCertificate",
        "The certificate of a service.",
        [
            field("CertPEM", text(), "The certificate, followed by its intermediates."),
            field("PrivateKeyPEM", text(), "Its key."),
            field("Service", text(), "The service's name."),
            field("ServiceURI", text(), "The SPIFFE id in the certificate."),
            field("SerialNumber", text(), "Its serial number, in hexadecimal."),
            field("ValidAfter", time(), "When it becomes valid."),
            field("ValidBefore", time(), "When it expires."),
            field("CreateIndex", unsigned(), "When the agent got it, in milliseconds since 1970."),
            field("ModifyIndex", unsigned(), "The same."),
        ],
    )
}

fn roots() -> Value {
    let root = object(
        "ServiceRoot",
        "A root certificate.",
        [
            field("ID", text(), "Its fingerprint."),
            field("Name", text(), "A name for people."),
            field("Active", boolean(), "Whether new certificates lead to it."),
            field("RootCert", text(), "The certificate, in PEM."),
            field("IntermediateCerts", or_null(texts()), "The certificates between it and the leaves, in PEM."),
            field("NotBefore", time(), "When it becomes valid."),
            field("NotAfter", time(), "When it expires."),
            field("SerialNumber", unsigned(), "Its serial number."),
            field("SigningKeyID", text(), "The id of the key that signs leaves."),
            field("ExternalTrustDomain", text(), "The cluster's id when the root was made."),
            field("PrivateKeyType", text(), "`ec` or `rsa`."),
            field("PrivateKeyBits", unsigned(), "The size of its key."),
            field("CreateIndex", unsigned(), "The index of its creation."),
            field("ModifyIndex", unsigned(), "The index of its last change."),
        ],
    );
    object(
        "ServiceRoots",
        "The roots that services must trust.",
        [
            field("ActiveRootID", text(), "The id of the root that new certificates lead to."),
            field("TrustDomain", text(), "The host in all SPIFFE ids."),
            field("Roots", list(root), "The roots. There are several during a rotation."),
        ],
    )
}

fn configuration() -> Value {
    let settings = object(
        "CaSettings",
        "The settings of the CA.",
        [
            optional("LeafCertTTL", duration(), "The life of a leaf, from `1h` to `8760h`; `72h` by default."),
            optional("IntermediateCertTTL", duration(), "The life of intermediates; `8760h` by default."),
            optional("RootCertTTL", duration(), "The life of the next root; `87600h` by default."),
            optional("PrivateKeyType", text(), "`ec`, which is the default, or `rsa`."),
            optional("PrivateKeyBits", integer(), "256, 384 or 521 for `ec`, and 2048 or 4096 for `rsa`."),
            optional("PrivateKey", text(), "Your own key, in PEM."),
            optional("RootCert", text(), "The certificate of that key, in PEM."),
            optional(
                "CSRMaxPerSecond",
                number(),
                "How many leaves are signed per second; 50 by default, and 0 for no limit.",
            ),
            optional("CSRMaxConcurrent", integer(), "How many are signed at once, if the rate has no limit."),
            optional("SkipValidate", boolean(), "Allows any TTL from 5 s, for tests."),
        ],
    );
    object(
        "CaConfiguration",
        "The configuration of the CA.",
        [
            field("Provider", one_of(&["consul"]), "The built-in CA."),
            optional("Config", or_null(settings), "The settings."),
            optional(
                "ForceWithoutCrossSigning",
                boolean(),
                "Rotates without a signature by the old root, so connections may fail.",
            ),
            optional("State", or_null(empty_object()), "Always `null`."),
            optional("CreateIndex", unsigned(), "The index of its creation."),
            optional("ModifyIndex", unsigned(), "The index of its last change."),
        ],
    )
}
