//! Client agents that get their certificates from a server, and agents that serve only HTTPS.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use crate::running::commands::{run, text};
use crate::running::{Agent, QUORATE, RUNNING, Scratch, free_port, wait_until};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_api::client::{Client, ClientSettings, TlsSettings};
use rcgen::{KeyPair, PKCS_ED25519, SigningKey as _};
use serde_json::json;

const WAITING: &str = "this agent waits for one";
const GOT_ONE: &str = "got a new certificate";

/// The operator's certificates, and the ports of the one server.
struct Site {
    scratch: Scratch,
    port: u16,
    gossip_port: u16,
}

impl Site {
    fn new(name: &str) -> Self {
        let scratch = Scratch::new(name);
        for line in ["tls ca create", "tls cert create -server", "tls cert create -cli"] {
            assert!(
                Command::new(QUORATE).args(line.split(' ')).current_dir(&scratch.0).output().unwrap().status.success()
            );
        }
        Self { scratch, port: free_port(), gossip_port: free_port() }
    }

    /// Starts an agent, and waits until it has logged these words. `DIR` stands for the directory.
    fn start(&self, name: &str, hcl: &str, flags: &[&str], words: &[&str]) -> Agent {
        let common = format!(
            r#"node_name = "{name}" data_dir = "DIR/{name}" bind_addr = "127.0.0.1"
               tls {{ defaults {{ ca_file = "DIR/consul-agent-ca.pem" verify_incoming = true }} }}"#
        );
        let directory = self.scratch.0.display().to_string();
        let [common, own] = [&common, hcl].map(|hcl| format!("-hcl={}", hcl.replace("DIR", &directory)));
        Agent::start_until(words, &[&[&*common, &own, &format!("-server-port={}", self.port)], flags].concat())
    }

    fn server(&self, hcl: &str) -> Agent {
        let hcl = format!(
            r#"server = true bootstrap = true ports {{ serf_lan = {} }} {hcl}
               tls {{ defaults {{ cert_file = "DIR/dc1-server-consul-0.pem" key_file = "DIR/dc1-server-consul-0-key.pem" }} }}"#,
            self.gossip_port
        );
        self.start("server", &hcl, &[], &[RUNNING, "cluster leadership acquired"])
    }

    /// A client agent with `auto_encrypt`.
    fn client(&self, hcl: &str, words: &[&str]) -> Agent {
        let join = format!("-retry-join=127.0.0.1:{}", self.gossip_port);
        self.start("client", &format!("auto_encrypt {{ tls = true }} {hcl}"), &[&join, "-retry-interval=1s"], words)
    }

    /// Whether a command succeeds over HTTPS. `trusted` is the file of authorities.
    fn succeeds(&self, line: &str, port: u16, trusted: &str, certificate: Option<&str>) -> bool {
        let mut command = Command::new(QUORATE);
        command.args(line.split(' ')).current_dir(&self.scratch.0);
        command.env("CONSUL_HTTP_ADDR", format!("https://localhost:{port}")).env("CONSUL_CACERT", trusted);
        if let Some(name) = certificate {
            command
                .env("CONSUL_CLIENT_CERT", format!("{name}.pem"))
                .env("CONSUL_CLIENT_KEY", format!("{name}-key.pem"));
        }
        command.output().unwrap().status.success()
    }

    /// Serves only HTTPS at a port, and has a watch that adds a line to the file `NAME.watched` for each value of `a`.
    fn only_https(&self, name: &str, port: u16) -> String {
        let handler = format!("cat >> DIR/{name}.watched; echo >> DIR/{name}.watched");
        format!(
            r#"ports {{ http = -1 https = {port} }} watches = [{{ type = "key" key = "a" args = ["sh", "-c", "{handler}"] }}]"#
        )
    }

    fn wait_for_watch(&self, name: &str, value: &str) {
        let watched = || std::fs::read_to_string(self.scratch.path(&format!("{name}.watched"))).unwrap_or_default();
        wait_until("the watch runs", || watched().contains(&URL_SAFE_NO_PAD.encode(value)));
    }
}

const ALLOW_TLS: &str = "auto_encrypt { allow_tls = true }";
const OPERATOR: &str = "consul-agent-ca.pem";
const CLI: Option<&str> = Some("dc1-cli-consul-0");

#[test]
fn agents_serve_only_https_to_verified_clients_and_to_their_own_watches() {
    let site = Site::new("https-only");
    let at_server = free_port();
    let at_client = free_port();
    let _server = site.server(&format!("{ALLOW_TLS} {}", site.only_https("server", at_server)));
    let client = site.client(&site.only_https("client", at_client), &[GOT_ONE, RUNNING]);
    assert!(std::net::TcpStream::connect(client.address()).is_err(), "there is no HTTP");
    let roots = "client/issued/roots.pem";
    wait_until("the client agent writes", || site.succeeds("kv put a first", at_client, roots, CLI));
    site.wait_for_watch("server", "first");
    site.wait_for_watch("client", "first");
    assert!(site.succeeds("kv get a", at_server, OPERATOR, CLI));
    assert!(
        !site.succeeds("kv get a", at_server, OPERATOR, None) && !site.succeeds("kv get a", at_client, roots, None)
    );
    // Whoever looks for a server doesn't take a client agent for one, and a server's HTTPS is not for client agents.
    assert!(!site.succeeds("kv get a", at_client, OPERATOR, CLI));
    for copy in ["issued.pem", "issued-key.pem"] {
        std::fs::copy(site.scratch.path("client/issued/agent.pem"), site.scratch.path(copy)).unwrap();
    }
    assert!(!site.succeeds("kv get a", at_server, OPERATOR, Some("issued")));
}

#[test]
fn a_certificate_outlasts_a_restart_a_restore_and_a_rotation() {
    let site = Site::new("auto-encrypt");
    let server = site.server(ALLOW_TLS);
    let snapshot = site.scratch.path("before.snap");
    server.tell(&["snapshot", "save", &snapshot], b"");
    drop(site.client("", &[GOT_ONE, RUNNING]));
    let path = site.scratch.path("client/issued/agent.pem");
    let kept = std::fs::read_to_string(&path).unwrap();
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);

    let root = server.tell(&["tls", "ca", "roots"], b"");
    server.tell(&["snapshot", "restore", &snapshot], b"");
    assert!(server.tell(&["tls", "ca", "rotate"], b"").contains("The old one is trusted until 2"));
    let roots = server.tell(&["tls", "ca", "roots"], b"");
    assert!(roots.ends_with(&root) && roots != root, "{roots}");
    drop(server);
    drop(site.client("", &[RUNNING]));
    let _server = site.server(ALLOW_TLS);
    let client = site.client("", &[RUNNING]);
    wait_until("the client agent writes", || client.outcome(&["kv", "put", "a", "1"]).0 == Some(0));
    assert_eq!(std::fs::read_to_string(&path).unwrap(), kept);

    // New names need a new certificate.
    drop(client);
    drop(site.client(r#"auto_encrypt { dns_san = ["a.example"] }"#, &[RUNNING, GOT_ONE]));
}

#[test]
fn a_running_agent_enrols_again_when_its_servers_are_rebuilt() {
    let site = Site::new("rebuilt");
    let server = site.server(ALLOW_TLS);
    let port = free_port();
    let client = site.client(&format!("ports {{ https = {port} }}"), &[GOT_ONE, RUNNING]);
    drop(server);
    std::fs::remove_dir_all(site.scratch.path("server/raft")).unwrap();
    for file in ["formed", "cluster-id"] {
        std::fs::remove_file(site.scratch.path(&format!("server/{file}"))).unwrap();
    }
    let server = site.server(ALLOW_TLS);
    wait_until("the client agent writes", || client.outcome(&["kv", "put", "a", "1"]).0 == Some(0));
    client.log_up_to(GOT_ONE);
    site.scratch.file("roots.pem", &server.tell(&["tls", "ca", "roots"], b""));
    wait_until("HTTPS has the new certificate", || site.succeeds("kv put a again", port, "roots.pem", CLI));
}

/// A watch has such a client, and may outlive its certificate.
#[tokio::test]
async fn a_client_reads_its_certificate_for_each_connection() {
    let site = Site::new("client-certificate");
    let port = free_port();
    let _server = site.server(&format!("ports {{ https = {port} }}"));
    let stranger = rcgen::generate_simple_self_signed([]).unwrap();
    let file = site.scratch.file("own.pem", &(stranger.signing_key.serialize_pem() + &stranger.cert.pem()));
    let certificate_file = Some(file.clone().into());
    let key_file = Some(file.into());
    let tls = TlsSettings { certificate_file, key_file, is_unverified: true, ..TlsSettings::default() };
    let address = format!("https://127.0.0.1:{port}").parse().unwrap();
    let client = Client::with_tls(address, ClientSettings::default(), &tls).unwrap();
    assert!(client.ca_roots().await.is_err());
    let read = |name| std::fs::read_to_string(site.scratch.path(name)).unwrap();
    site.scratch.file("own.pem", &(read("dc1-cli-consul-0-key.pem") + &read("dc1-cli-consul-0.pem")));
    assert_eq!(client.ca_roots().await.unwrap(), []);
}

#[test]
fn an_agent_waits_while_servers_issue_nothing() {
    let site = Site::new("no-issuer");
    let server = site.server("");
    let client = site.client("", &["this server issues no certificates"]);
    drop(server);
    let _server = site.server(ALLOW_TLS);
    client.log_up_to(RUNNING);
}

/// A JWT for a node.
fn intro_token(key: &KeyPair, node: &str) -> String {
    let parts = [json!({"alg": "EdDSA"}), json!({"sub": node, "aud": "quorate", "iat": 1, "exp": 99_999_999_999_u64})];
    let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes()).unwrap()))
}

fn authorization(key: &KeyPair) -> String {
    format!(
        r#"auto_config {{ authorization {{ enabled = true static {{
             jwt_validation_pub_keys = [{:?}] jwt_supported_algs = ["EdDSA"] bound_audiences = ["quorate"]
             claim_mappings {{ sub = "node" }} claim_assertions = ["value.node == \"${{node}}\""] }} }} }}"#,
        key.public_key_pem()
    )
}

const AUTO_CONFIG: &str =
    r#"auto_config { enabled = true intro_token_file = "DIR/jwt" server_addresses = ["127.0.0.1"] }"#;

#[test]
fn an_intro_token_brings_a_certificate_the_gossip_key_and_the_members() {
    let site = Site::new("auto-config");
    let [key, stranger] = [(); 2].map(|()| KeyPair::generate_for(&PKCS_ED25519).unwrap());
    let gossip_key = text(&run(QUORATE, &["keygen"]).stdout);
    let server = site.server(&format!("encrypt = {:?} {}", gossip_key.trim(), authorization(&key)));
    drop(site.client("", &["a token is not enough for a certificate here"]));

    site.scratch.file("jwt", &intro_token(&stranger, "client"));
    let client = site.start("client", AUTO_CONFIG, &[], &["Failed JWT authorization", WAITING]);
    site.scratch.file("jwt", &intro_token(&key, "other"));
    client.log_up_to("Failed JWT claim assertion");
    site.scratch.file("jwt", &(intro_token(&key, "client") + "\n"));
    client.log_up_to(RUNNING);
    wait_until("the client agent writes", || client.outcome(&["kv", "put", "a", "1"]).0 == Some(0));
    assert!(server.tell(&["keyring", "-list"], b"").contains("[2/2]"));

    drop(site.start("CLIENT", AUTO_CONFIG, &[], &["Failed JWT claim assertion"]));

    // Neither a restart nor a renewal needs the intro token.
    drop(client);
    std::fs::remove_file(site.scratch.path("jwt")).unwrap();
    let hcl = format!(r#"{AUTO_CONFIG} auto_config {{ ip_sans = ["192.0.2.1"] }}"#);
    drop(site.start("client", &hcl, &[], &[RUNNING, GOT_ONE]));
}

const ROOT_TOKEN: &str = "11111111-1111-4111-8111-111111111111";

/// Denies by default.
fn acls() -> String {
    format!(r#"acl {{ enabled = true default_policy = "deny" tokens {{ initial_management = "{ROOT_TOKEN}" }} }}"#)
}

/// Runs `quorate acl` with the management token.
fn acl(server: &Agent, line: &str) -> String {
    let line = format!("acl {line} -token={ROOT_TOKEN}");
    server.tell(&line.split(' ').collect::<Vec<_>>(), b"")
}

#[test]
fn only_a_token_for_its_own_node_gets_an_agent_a_certificate() {
    let site = Site::new("auto-encrypt-acls");
    let server = site.server(&format!("{ALLOW_TLS} {}", acls()));
    let token_for = |node: &str| {
        let token = acl(&server, &format!("token create -node-identity={node}:dc1 -format=json"));
        quorate_json::from_str::<serde_json::Value>(&token).unwrap()["SecretID"].as_str().unwrap().to_owned()
    };
    let with = |token: &str| format!("acl {{ enabled = true tokens {{ agent = {token:?} }} }}");
    let denied = r#"lacks permission 'node:write' on \"client\""#;
    for (token, said) in [(token_for("other"), denied), (String::new(), denied), ("wrong".to_owned(), "ACL not found")]
    {
        drop(site.client(&with(&token), &[said, WAITING]));
    }
    assert!(!site.scratch.0.join("client/issued").exists());
    let own = token_for("client");
    let _client = site.client(&with(&own), &[GOT_ONE, RUNNING]);
    assert!(server.outcome(&["tls", "ca", "rotate", &format!("-token={own}")]).2.contains("403"));
    assert!(server.tell(&["tls", "ca", "roots"], b"").starts_with("-----BEGIN CERTIFICATE-----"));
}

#[test]
fn an_intro_token_brings_the_acl_settings_and_one_agent_token() {
    const NODE: &str = "client.example";
    let site = Site::new("auto-config-acls");
    let key = KeyPair::generate_for(&PKCS_ED25519).unwrap();
    let server = site.server(&format!("{} {}", authorization(&key), acls()));
    site.scratch.file("jwt", &intro_token(&key, NODE));
    let hcl = format!("{AUTO_CONFIG} node_meta {{ synced = \"yes\" }}");
    let client = site.start(NODE, &hcl, &[], &[GOT_ONE, RUNNING]);
    let synced = || server.ask("GET", &format!("/v1/catalog/nodes?node-meta=synced:yes&token={ROOT_TOKEN}"), "");
    wait_until("the client agent writes its node", || synced().contains(NODE));
    assert!(client.ask("GET", "/v1/agent/self", "").starts_with("HTTP/1.1 403"));

    drop(client);
    std::fs::remove_file(site.scratch.path(&format!("{NODE}/issued/auto-config.json"))).unwrap();
    drop(site.start(NODE, &hcl, &[], &[GOT_ONE, RUNNING]));
    assert_eq!(acl(&server, "token list").matches("Auto Config Token").count(), 1);
}
