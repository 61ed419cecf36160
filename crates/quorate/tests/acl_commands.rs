//! What `acl` and `login` do that Consul 1.13.9 can't be compared with. `testing/acceptance/cli` has the rest.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use crate::running::requests::ask_at;
use crate::running::{Agent, QUORATE, Scratch, free_port, until};
use serde_json::{Value, json};

const SECRET: &str = "aaaaaaaa-1111-4111-8111-111111111111";

/// An agent that allows nothing without a token, and whose management token is [`SECRET`].
struct Closed(Agent);

impl Closed {
    fn start(node: &str) -> Self {
        let acl = "-hcl=acl { enabled = true default_policy = \"deny\" }";
        let agent = Agent::start_in_memory(&[acl, "-node", node]);
        let printed = agent.tell(&["acl", "bootstrap", "-"], format!("{SECRET}\n").as_bytes());
        assert!(printed.contains(SECRET), "{printed}");
        Self(agent)
    }

    /// Runs `acl LINE` with the management token.
    fn acl(&self, line: &str) -> String {
        let arguments: Vec<_> = ["acl"].into_iter().chain(line.split(' ')).chain(["-token", SECRET]).collect();
        self.0.tell(&arguments, b"")
    }

    /// Why `acl LINE` fails.
    fn refusal(&self, line: &str) -> String {
        let arguments: Vec<_> = ["acl"].into_iter().chain(line.split(' ')).chain(["-token", SECRET]).collect();
        let (code, _, errors) = self.0.outcome(&arguments);
        assert_eq!(code, Some(1), "{line}");
        errors
    }

    fn json(&self, line: &str) -> Value {
        quorate_json::from_str(&self.acl(&format!("{line} -format=json"))).unwrap()
    }
}

/// One field of each item of a list.
fn each<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list.as_array().into_iter().flatten().filter_map(|item| item[field].as_str()).collect()
}

#[test]
fn appending_to_a_token_keeps_what_it_has() {
    let agent = Closed::start("append");
    agent.acl("policy create -name=a");
    agent.acl("policy create -name=b");
    agent.acl("token update -id=anonymous -policy-name=a -service-identity=web");
    let token = agent.json("token update -accessor-id=anonymous -append-policy-name=b -append-node-identity=n:dc1");
    assert_eq!(each(&token["Policies"], "Name"), ["a", "b"]);
    assert_eq!(each(&token["ServiceIdentities"], "ServiceName"), ["web"]);
    assert_eq!(each(&token["NodeIdentities"], "NodeName"), ["n"]);
}

#[test]
fn an_update_changes_only_the_lists_that_it_names() {
    let agent = Closed::start("named");
    agent.acl("policy create -name=a");
    agent.acl("policy create -name=b");
    agent.acl("role create -name=r -policy-name=a");
    agent.acl("token update -id=anonymous -policy-name=a -role-name=r -service-identity=web -node-identity=n:dc1");
    let grants = |flags: &str| {
        let token = agent.json(&format!("token update -id=anonymous {flags}"));
        let lists = [
            ("Policies", "Name"),
            ("Roles", "Name"),
            ("ServiceIdentities", "ServiceName"),
            ("NodeIdentities", "NodeName"),
        ];
        lists.map(|(list, field)| each(&token[list], field)).concat().join(" ")
    };
    assert_eq!(grants("-description=x"), "a r web n");
    assert_eq!(grants("-policy-name=b"), "b r web n");
    assert_eq!(grants("-clear=roles"), "b web n");
    assert!(agent.refusal("token update -id=anonymous").contains("No flag names a change"));
    assert_eq!(grants("-no-merge -merge-node-identities -policy-name=a"), "a n");
}

#[test]
fn emptying_a_field_takes_more_than_an_unset_variable() {
    let agent = Closed::start("clear");
    agent.acl("policy create -name=a -rules=acl=\"read\" -valid-datacenter=dc1");
    assert!(agent.refusal("policy update -name=a -rules=").contains("-rules is empty"));
    assert!(agent.refusal("policy update -name=a -rules=@/dev/null").contains("-clear=rules"));
    assert!(agent.refusal("policy create -name=b -rules=@/dev/null").contains("The rules are empty"));
    let policy = agent.json("policy update -name=a -clear=datacenters");
    assert_eq!((&policy["Rules"], &policy["Datacenters"]), (&json!("acl=\"read\""), &Value::Null));
    assert_eq!(agent.json("policy update -name=a -clear=rules")["Rules"], "");

    let role = agent.json("role create -name=r -description=d -policy-name=a -service-identity=web");
    let role = agent.json(&format!("role update -id={} -clear=policies -description=", role["ID"].as_str().unwrap()));
    assert_eq!((&role["Policies"], &role["Description"]), (&Value::Null, &json!("")));
    assert_eq!(each(&role["ServiceIdentities"], "ServiceName"), ["web"]);

    let scratch = Scratch::new("clear");
    let key = rcgen::KeyPair::generate().unwrap().public_key_pem();
    let config = json!({"JWTValidationPubKeys": [key], "ClaimMappings": {"team": "team"}});
    let config = scratch.file("jwt.json", &config.to_string());
    agent.acl(&format!("auth-method create -name=m -type=jwt -description=d -display-name=M -config=@{config}"));
    let method = agent.json("auth-method update -name=m -description=");
    assert_eq!((&method["Description"], &method["DisplayName"]), (&Value::Null, &json!("M")));
    let rule = agent.json("binding-rule create -method=m -bind-name=x -selector=value.team==ops");
    let update = format!("binding-rule update -id={}", rule["ID"].as_str().unwrap());
    assert!(agent.refusal(&format!("{update} -selector=")).contains("-selector is empty"));
    assert_eq!(agent.json(&format!("{update} -description=x"))["Selector"], "value.team==ops");
    assert_eq!(agent.json(&format!("{update} -clear=selector"))["Selector"], "");
}

#[test]
fn a_service_is_registered_with_the_token_in_its_file() {
    let agent = Closed::start("own-token");
    let scratch = Scratch::new("own-token");
    let token = agent.json("token create -service-identity=web");
    let file = scratch.file("web.hcl", &format!("service {{ name = \"web\" token = {} }}", token["SecretID"]));
    assert_eq!(agent.0.tell(&["services", "register", &file], b""), "Registered service: web\n");
}

#[test]
fn an_empty_token_file_does_not_yield_to_a_different_token() {
    let agent = Closed::start("empty-file");
    assert!(agent.refusal("token list -token-file=/dev/null").contains("/dev/null is empty"));
}

#[test]
fn only_a_file_takes_templated_policies_from_a_token_and_it_takes_nothing_else() {
    let agent = Closed::start("keep-templates");
    agent.acl("token update -id=anonymous -service-identity=web -templated-policy=builtin/dns");
    let token = agent.json("token update -id=anonymous -description=new -merge-service-identities");
    assert_eq!(each(&token["TemplatedPolicies"], "TemplateName"), ["builtin/dns"]);
    let token = agent.json("token update -id=anonymous -replace-templated-policy-file=/dev/null");
    assert_eq!(token["TemplatedPolicies"], Value::Null);
    assert_eq!(each(&token["ServiceIdentities"], "ServiceName"), ["web"]);
}

#[test]
fn templated_policies_are_shown_and_granted() {
    let agent = Closed::start("templates");
    assert!(agent.acl("templated-policy list").lines().any(|line| line == "builtin/dns"));
    assert!(agent.acl("templated-policy read -name=builtin/node").contains("node \"{{.Name}}\""));
    assert!(agent.acl("templated-policy preview -name=builtin/node -var=name:n7").contains("node \"n7\""));
    agent.acl("token update -id=anonymous -templated-policy=builtin/service -var=name:web");
    let token = agent.json("token update -id=anonymous -templated-policy=builtin/dns");
    let mut names = each(&token["TemplatedPolicies"], "TemplateName");
    names.sort_unstable();
    assert_eq!(names, ["builtin/dns", "builtin/service"]);
    assert!(agent.acl("token read -id=anonymous -expanded").contains("service \"web-sidecar-proxy\""));
    agent.0.tell(&["services", "register", "-name=web"], b"");
}

#[test]
fn an_import_takes_a_token_for_each_end() {
    let old = Closed::start("old");
    let new = Closed::start("new");
    old.0.tell(&["kv", "put", "-token", SECRET, "a", "1"], b"");
    let (code, _, errors) = new.0.outcome(&["import", "-token", SECRET, old.0.address()]);
    assert!(code == Some(1) && errors.contains("403"), "{errors}");
    let mut import = Command::new(QUORATE);
    import.args(["import", "-http-addr", new.0.address(), old.0.address()]).env("CONSUL_HTTP_TOKEN", SECRET);
    let errors = String::from_utf8(import.output().unwrap().stderr).unwrap();
    assert!(errors.contains("403") && errors.contains(new.0.address()), "the variable is for the old end: {errors}");
    let summary = new.0.tell(&["import", "-token", SECRET, "-to-token", SECRET, old.0.address()], b"");
    assert!(summary.contains("ACL tokens: 2") && summary.contains("only with `snapshot save`"), "{summary}");
    assert_eq!(new.0.tell(&["kv", "get", "-token", SECRET, "a"], b""), "1\n");
}

/// Plays an agent for one request. Returns the request's path and body.
fn answer(agent: &TcpListener, answer: &Value) -> (String, Value) {
    let mut stream = BufReader::new(agent.accept().unwrap().0);
    let head: Vec<String> = stream.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    assert!(!head.concat().contains("expired-token"), "{head:?}");
    #[expect(clippy::disallowed_methods, reason = "the body is our own, and the connection stays open after it")]
    let body = serde_json::Deserializer::from_reader(&mut stream).into_iter().next().unwrap().unwrap();
    write!(stream.get_mut(), "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{answer}").unwrap();
    (head[0].split(' ').nth(1).unwrap().to_owned(), body)
}

#[test]
fn a_login_with_a_browser_ends_with_a_secret_in_a_file() {
    let agent = TcpListener::bind("127.0.0.1:0").unwrap();
    let scratch = Scratch::new("oidc");
    let callback = format!("127.0.0.1:{}", free_port());
    let sink = scratch.path("token");
    let mut command = Command::new(QUORATE);
    command.args(["login", "-method=sso", "-type=oidc", "-meta=a=b", "-token-sink-file", &sink]);
    command.args(["-oidc-callback-listen-addr", &callback, "-http-addr", &agent.local_addr().unwrap().to_string()]);
    command.env("CONSUL_HTTP_TOKEN", "expired-token");
    // With an empty path, no real browser opens.
    let mut login = command.env("PATH", "").stderr(Stdio::piped()).spawn().unwrap();
    let mut errors = BufReader::new(login.stderr.take().unwrap());

    let (path, first) = answer(&agent, &json!({"AuthURL": "https://provider.test/auth?state=s%2F1&nonce=n"}));
    assert_eq!((&*path, &first["Meta"]), ("/v1/acl/oidc/auth-url", &json!({"a": "b"})));
    assert_eq!(first["RedirectURI"], format!("http://{callback}/oidc/callback"));
    until(&mut errors, "https://provider.test/auth");
    let browser = std::thread::spawn(move || ask_at(&callback, "GET", "/oidc/callback?code=c&state=s%2F1"));
    let (path, second) = answer(&agent, &json!({"SecretID": SECRET}));
    assert_eq!(path, "/v1/acl/oidc/callback");
    assert_eq!(second, json!({"AuthMethod": "sso", "State": "s/1", "Code": "c", "ClientNonce": first["ClientNonce"]}));

    assert!(browser.join().unwrap().contains("You are logged in") && login.wait().unwrap().success());
    assert_eq!(std::fs::read_to_string(&sink).unwrap(), SECRET);
    assert_eq!(std::fs::metadata(&sink).unwrap().permissions().mode() & 0o777, 0o600);
}
