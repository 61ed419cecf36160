//! Who may do what.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_topology::ClusterFilter;

use super::World;
use crate::admission::{Admitted, admit};
use crate::{Access, Credential, Proxy, Secret, Settings, User};

const PROXY: &str = "10.0.0.1";
const ELSEWHERE: &str = "10.0.0.2";

fn with_users() -> Settings {
    let user = |name: &str, credential, access| User { name: name.to_owned(), credential, access, clusters: vec![] };
    let shop = vec![ClusterFilter::parse("alias=shop").unwrap()];
    let users = vec![
        user("ann", Credential::Password(Secret::new("pass:word")), Access::Write),
        user("dashboard", Credential::Token(Secret::new("looks")), Access::Read),
        User { clusters: shop, ..user("deploy", Credential::Token(Secret::new("moves")), Access::Write) },
        user("bob", Credential::Proxy, Access::Write),
        user("*", Credential::Proxy, Access::Read),
    ];
    let proxy = Some(Proxy { header: "X-User".to_owned(), trusted: vec![PROXY.parse().unwrap()] });
    Settings { users, proxy, allows_anonymous_mutations: true, ..Settings::default() }
}

/// The user that a request is admitted as; or else the status and the body of its refusal.
fn judge(settings: &Settings, peer: &str, line: &str, headers: &[(&str, &str)]) -> String {
    let (method, uri) = line.split_once(' ').unwrap();
    let request = hyper::Request::builder().method(method).uri(uri);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    match admit(&request.body(()).unwrap().into_parts().0, peer.parse().unwrap(), settings) {
        Ok(Admitted { handler, arguments, call }) => {
            let permissions =
                handler.is_mutation().then(|| call.check_permissions(&arguments, &World::new().picture.registry));
            permissions.and_then(Result::err).map_or(call.user, |refusal| format!("403 {refusal}"))
        }
        Err(refusal) => format!("{} {}", refusal.status.as_u16(), String::from_utf8_lossy(&refusal.body)),
    }
}

#[track_caller]
fn assert_refused(judgement: &str, status: &str, words: &str) {
    assert!(judgement.starts_with(status) && judgement.contains(words), "{judgement}");
}

fn basic(pair: &str) -> String {
    format!("Basic {}", STANDARD.encode(pair))
}

#[test]
fn without_users_everybody_reads_and_nobody_changes() {
    let mut settings = Settings::default();
    let forget = "POST /api/forget/db1/3306";
    assert_eq!(judge(&settings, ELSEWHERE, "GET /api/clusters", &[]), "anonymous");
    assert_refused(&judge(&settings, ELSEWHERE, forget, &[]), "403", "failover.api.allow_anonymous_mutations");
    settings.allows_anonymous_mutations = true;
    assert_eq!(judge(&settings, ELSEWHERE, forget, &[]), "anonymous");
    for header in [("origin", "http://evil.example"), ("sec-fetch-site", "cross-site"), ("accept-language", "en")] {
        assert_refused(&judge(&settings, ELSEWHERE, forget, &[header]), "403", "web page");
    }
    settings.is_read_only = true;
    assert_refused(&judge(&settings, ELSEWHERE, forget, &[]), "403", "failover.api.read_only");
}

#[test]
fn get_changes_something_only_with_the_switch_and_head_never() {
    let mut settings = Settings { allows_anonymous_mutations: true, ..Settings::default() };
    assert_refused(&judge(&settings, ELSEWHERE, "GET /api/reelect", &[]), "405", "failover.api.allow_get_mutations");
    settings.allows_get_mutations = true;
    assert_eq!(judge(&settings, ELSEWHERE, "GET /api/reelect", &[]), "anonymous");
    assert_refused(&judge(&settings, ELSEWHERE, "HEAD /api/reelect", &[]), "405", "POST");
}

#[test]
fn users_prove_who_they_are() {
    let who = |peer, headers: &[(&str, &str)]| judge(&with_users(), peer, "GET /api/clusters", headers);
    assert_eq!(who(ELSEWHERE, &[("authorization", &basic("ann:pass:word"))]), "ann");
    assert_eq!(who(ELSEWHERE, &[("authorization", &basic("anybody:moves"))]), "deploy");
    assert_eq!(who(ELSEWHERE, &[("authorization", "bearer looks")]), "dashboard");
    assert_eq!(who(ELSEWHERE, &[("x-consul-token", "looks")]), "dashboard");
    assert_eq!(who(PROXY, &[("x-user", "bob")]), "bob");
    assert_eq!(who("::ffff:10.0.0.1", &[("x-user", "carl")]), "carl");
    for wrong in [&basic("ann:wrong"), &basic("bob:pass:word"), &basic("bob:"), "Bearer pass:word", "Basic !"] {
        assert_refused(&who(ELSEWHERE, &[("authorization", wrong)]), "401", "Unauthorized");
    }
    assert_refused(&who(ELSEWHERE, &[("x-user", "bob")]), "401", "Unauthorized");
    assert_refused(&who(PROXY, &[("x-user", "bob"), ("x-user", "carl")]), "401", "Unauthorized");
    // The proxy can't claim the permissions of a user with a password.
    assert_refused(&judge(&with_users(), PROXY, "POST /api/reelect", &[("x-user", "ann")]), "403", "may only read");
}

#[test]
fn only_checks_need_no_credential() {
    let settings = Settings { url_prefix: "/orc".to_owned(), status_path: "/up".to_owned(), ..with_users() };
    for line in
        ["GET /orc/api/leader-check/503", "OPTIONS /orc/api/lb-check", "GET /orc/api/routed-leader-check", "GET /up"]
    {
        assert_eq!(judge(&settings, ELSEWHERE, line, &[]), "anonymous");
    }
    for line in ["HEAD /orc/api", "GET /api/leader-check", "GET /orc/api/raft-peers", "POST /orc/api/reelect"] {
        assert_refused(&judge(&settings, ELSEWHERE, line, &[]), "401", "Unauthorized");
    }
}

#[test]
fn a_user_changes_only_its_own_clusters() {
    let post = |target| judge(&with_users(), ELSEWHERE, &format!("POST /api/{target}"), &[("x-consul-token", "moves")]);
    for target in ["stop-replica/db2/3306", "relocate/db4/3306/db1/3306", "force-master-failover/shop"] {
        assert_eq!(post(target), "deploy");
    }
    for target in
        ["stop-replica/b2/3306", "relocate/db4/3306/b1/3306", "relocate/b2/3306/db1/3306", "forget-cluster/b1"]
    {
        assert_refused(&post(target), "403", "the cluster blog");
    }
    for target in ["disable-global-recoveries", "discover/new/3306", "set-cluster-alias/shop?alias=x", "reelect"] {
        assert_refused(&post(target), "403", "outside its clusters");
    }
}

#[test]
fn a_user_of_one_cluster_cannot_claim_a_name_for_its_server() {
    let post = |line| judge(&with_users(), ELSEWHERE, line, &[("x-consul-token", "moves")]);
    assert_refused(&post("POST /api/register-hostname-unresolve/db1/3306/blog-vip"), "403", "outside its clusters");
    assert_eq!(post("POST /api/deregister-hostname-unresolve/db1/3306"), "deploy");
}

#[test]
fn the_right_to_a_name_is_none_to_longer_names() {
    let forget_shop = |filter| {
        let mut settings = with_users();
        settings.users[2].clusters = vec![ClusterFilter::parse(filter).unwrap()];
        judge(&settings, ELSEWHERE, "POST /api/forget-cluster/shop", &[("x-consul-token", "moves")])
    };
    // The primary of the cluster blog is b1, and that of shop is db1.
    assert_refused(&forget_shop("b1:3306"), "403", "the cluster shop");
    assert_eq!(["db1:3306", "shop", "alias~=^sh"].map(forget_shop), ["deploy"; 3]);
}

#[test]
fn secrets_are_not_printed() {
    let printed = format!("{:?}", with_users());
    assert!(printed.contains("deploy") && !printed.contains("moves") && !printed.contains("SHA256"), "{printed}");
}
