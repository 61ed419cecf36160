"""The CA for services, in a primary and a secondary datacenter. Each case goes on from the CA that the last one left."""

import json
import re
from datetime import datetime

from federation import Layout, await_answer, federated, picking
from lib.x509 import active, new_key, openssl
from story import case

ON = {"enabled": True, "ca_config": {"cluster_id": "00000000-0000-0000-0000-0000000000ca", "leaf_cert_ttl": "48h"}}
CONNECTED = Layout({"s1": {"connect": ON}, "c1": {}, "s2": {"connect": {"enabled": True}}})
ROOTS, AGENT_ROOTS, LEAF = "/v1/connect/ca/roots", "/v1/agent/connect/ca/roots", "/v1/agent/connect/ca/leaf"
CONFIGURATION = "/v1/connect/ca/configuration"


def extensions(pem):
    return openssl("x509", "-noout", "-ext", "keyUsage,extendedKeyUsage,basicConstraints,subjectAltName", given=pem)


def lifetime(start, end):
    return round((datetime.fromisoformat(end) - datetime.fromisoformat(start)).total_seconds() / 60)


@picking
def plain_roots(body):
    """What is random is replaced by what is the same about it."""

    def plain(root):
        lengths = {name: len(root[name]) for name in ("ID", "SigningKeyID", "NotBefore")}
        return root | lengths | {
            "SerialNumber": root["SerialNumber"] > 0,
            "NotAfter": lifetime(root["NotBefore"], root["NotAfter"]),
            "RootCert": extensions(root["RootCert"]),
            "IntermediateCerts": root["IntermediateCerts"] and len(root["IntermediateCerts"]),
        }

    roots = sorted(map(plain, body["Roots"]), key=lambda root: root["CreateIndex"])
    return body | {"ActiveRootID": body["ActiveRootID"] == active(body)["ID"], "Roots": roots}


@picking
def plain_leaf(leaf):
    serial = openssl("x509", "-noout", "-serial", given=leaf["CertPEM"]).strip().lower()
    return leaf | {
        "SerialNumber": serial == "serial=" + leaf["SerialNumber"].replace(":", ""),
        "CertPEM": [extensions(leaf["CertPEM"]), leaf["CertPEM"].count("BEGIN")],
        "PrivateKeyPEM": [leaf["PrivateKeyPEM"].splitlines()[0], len(leaf["PrivateKeyPEM"])],
        "ValidAfter": len(leaf["ValidAfter"]),
        "ValidBefore": lifetime(leaf["ValidAfter"], leaf["ValidBefore"]),
    }


@case
def roots_and_leaves(both):
    with federated(both, CONNECTED) as at:
        for agent in (at["s1"], at["c1"], at["s2"]):
            await_answer(agent, ROOTS, 200, "BEGIN")
            for target in (ROOTS, f"{ROOTS}?stale", AGENT_ROOTS, AGENT_ROOTS):
                agent.get(target, select=plain_roots)
            agent.get(f"{ROOTS}?pem=true", select=lambda bundle: bundle.count("BEGIN"))
            agent.get(f"{LEAF}/web", select=plain_leaf)
            agent.get(CONFIGURATION)
        for rest in ("web", "web?dc=dc2", "web?dc=dc9", "web?ns=a", "web?index=x", "a%20b%3F%C3%A4:@", "*"):
            at["c1"].get(f"{LEAF}/{rest}", select=plain_leaf)
        for rest in ("", "a/b"):
            at["c1"].get(f"{LEAF}/{rest}", opaque=True)
        for target in (f"{ROOTS}?pem=x", f"{ROOTS}?dc=dc2", f"{ROOTS}?dc=dc9", f"{AGENT_ROOTS}?dc=dc9"):
            at["c1"].get(target, select=plain_roots)


@case
def configuration(both):
    with federated(both, CONNECTED) as at:
        agent = at["c1"]
        for body in ("", "[", {"Provider": 1}, {"Provider": "consul", "State": {"a": "b"}}, {"Provider": "consul", "X": 1}):
            at["s1"].put(CONFIGURATION, body)
        for config in ({"RootCert": "x"}, {"PrivateKeyType": "dsa"}, {"PrivateKeyType": "rsa"}):
            agent.put(CONFIGURATION, {"Provider": "consul", "Config": config})
        # These are refused in different words.
        wrong = [{"LeafCertTTL": ttl} for ttl in ("x", "59m", "3000h", 5, True)]
        for config in [*wrong, {"RootCertTTL": "1h"}, {"PrivateKeyBits": 1}, {"PrivateKey": "x"}]:
            agent.put(CONFIGURATION, {"Provider": "consul", "Config": config}, opaque=True)
        agent.put(CONFIGURATION, {"Provider": "other"}, opaque=True)
        agent.get(CONFIGURATION)
        config = {"LeafCertTTL": 7200 * 10**9, "IntermediateCertTTL": "100h", "CSRMaxPerSecond": "99", "RotationPeriod": "1h"}
        agent.put(CONFIGURATION, {"provider": "consul", "config": config})
        agent.get(CONFIGURATION)
        agent.get(ROOTS, select=plain_roots)
        agent.get(f"{LEAF}/short", select=plain_leaf)


@case
def rotation(both):
    with federated(both, CONNECTED) as at:
        steps = [({"PrivateKeyBits": 384}, "false"), ({"PrivateKey": new_key()}, "true")]
        for count, (config, force) in enumerate(steps, start=2):
            for federation in at.federations:
                (federation.directory / "ca.json").write_text(json.dumps({"Provider": "consul", "Config": config}))
            at.command("c1", "connect", "ca", "set-config", "-config-file=ca.json", f"-force-without-cross-signing={force}")
            at.command("c1", "connect", "ca", "get-config", select=lambda text: re.sub(r'Index": \d+', "", text))
            for agent in (at["c1"], at["s2"]):
                agent.get(ROOTS, until=lambda body, count=count: len(body["Roots"]) == count, select=plain_roots)
                agent.get(f"{LEAF}/after-{count}", select=plain_leaf)
        at.command("c1", "connect", "ca", "set-config")
