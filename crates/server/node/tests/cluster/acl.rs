//! Tokens on the leader, on followers and on client agents: while they change, and while servers are gone.

use std::sync::Arc;
use std::time::Duration;

use quorate_fakes::Weather;
use quorate_node::*;
use quorate_protocol::*;
use quorate_state::{
    AclEntry, AclId, AclOperation, Check, FORMAT_NEWEST, Grants, KeyOperation, KeyVerb, Link, Node, Operation, Policy,
    READ_ONLY_POLICY, Registration, Response, Service, Token, TxnOperation,
};
use tokio::time::sleep;

use crate::cluster::world::*;

const MANAGEMENT: &str = "the-management-token";
const TTL: Duration = Duration::from_secs(10);
const MOMENT: Duration = Duration::from_secs(1);
const LONG: Duration = Duration::from_mins(5);

fn settings(down_policy: DownPolicy) -> Option<AclConfig> {
    let default_policy = DefaultPolicy::Deny;
    let initial_management = MANAGEMENT.into();
    Some(AclConfig { default_policy, down_policy, ttl: TTL, initial_management, ..AclConfig::default() })
}

async fn closed(down_policy: DownPolicy) -> World {
    let world = World::start_with(|config, _| config.acl = settings(down_policy)).await;
    for client in CLIENTS {
        until("it finds a server", async || ask(&world, client, &management(), keys()).await.is_ok()).await;
    }
    // With the policy `deny`, a server refuses every token until it has caught up.
    for server in SERVERS {
        until("it is ready", async || world.node(server).readiness().is_ok()).await;
    }
    world
}

fn management() -> Caller {
    Caller::with_token(MANAGEMENT)
}

fn everywhere() -> impl Iterator<Item = u8> {
    SERVERS.into_iter().chain(CLIENTS)
}

async fn serve(world: &World, node: u8, caller: &Caller, body: Body) -> Result<Reply, Refusal> {
    world.node(node).serve(Request::by(caller.clone(), body)).await.reply().await
}

async fn ask(world: &World, node: u8, caller: &Caller, ask: Ask) -> Result<Answered, Refusal> {
    match serve(world, node, caller, Body::Ask(ask)).await? {
        Reply::Answered(answered) => Ok(answered),
        other => panic!("{other:?}"),
    }
}

async fn change(world: &World, request: AclRequest) -> Option<AclEntry> {
    match serve(world, CLIENTS[0], &management(), Body::Acl(request)).await {
        Ok(Reply::Acl(entry)) => entry,
        other => panic!("{other:?}"),
    }
}

/// A token with one policy of its own.
struct Holder {
    caller: Caller,
    token: Arc<Token>,
    policy: Arc<Policy>,
}

impl Holder {
    async fn new(world: &World, rules: &str) -> Self {
        Self::expiring(world, rules, 0).await
    }

    async fn expiring(world: &World, rules: &str, ttl_ns: i64) -> Self {
        let name = world.node(1).host().random.uuid().to_string();
        let policy = AclEntry::Policy(Policy { name, rules: rules.into(), ..Policy::default() }.into());
        let Some(AclEntry::Policy(policy)) = change(world, AclRequest::Write(policy)).await else { panic!("a policy") };
        let token =
            Token { grants: Grants { policies: vec![Link::to(policy.id)], ..Grants::default() }, ..Token::default() };
        let Some(AclEntry::Token(token)) = change(world, AclRequest::CreateToken(token.into(), ttl_ns)).await else {
            panic!("a token")
        };
        Self { caller: Caller::with_token(&token.secret.exposed), token, policy }
    }

    async fn set_rules(&self, world: &World, rules: &str) {
        let policy = Policy { rules: rules.into(), ..Policy::clone(&self.policy) };
        change(world, AclRequest::Write(AclEntry::Policy(policy.into()))).await;
    }

    async fn delete(&self, world: &World) {
        change(world, AclRequest::Delete(AclId::Token(self.token.accessor))).await;
    }

    /// Whether an agent lets it use that agent's own routes.
    async fn may_read_agent(&self, world: &World, node: u8) -> bool {
        let permissions = world.node(node).acl().permissions(&self.caller).await;
        permissions.is_ok_and(|permissions| permissions.allows(Resource::Agent, Access::Read, "any"))
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_of_config_entries_needs_permission_to_read_all_of_them() {
    let world = closed(DownPolicy::Deny).await;
    let all = r#"operator = "read" service_prefix "" { policy = "read" }"#;
    for (exception, is_denied) in
        [("", false), (r#"mesh = "deny""#, true), (r#"service "db" { policy = "read" intentions = "deny" }"#, true)]
    {
        let holder = Holder::new(&world, &format!("{all} {exception}")).await;
        let pull = Pull { feed: quorate_state::Feed::Config, cursor: None, wants_tokens: false, wait: Duration::ZERO };
        let reply = serve(&world, CLIENTS[0], &holder.caller, FederationRequest::Pull(pull).into()).await;
        assert_eq!(matches!(reply, Err(Refusal::Denied(_))), is_denied, "{exception}: {reply:?}");
    }
}

const READS_AGENTS: &str = r#"agent_prefix "" { policy = "read" }"#;
const READS_KEYS: &str = r#"key_prefix "" { policy = "read" }"#;

fn keys() -> Ask {
    now(Query::Keys("".into()), Consistency::Default)
}

fn health() -> Ask {
    let tags = Tags::default();
    let meta = NodeMeta::default();
    let filter = FilterText::default();
    let query = HealthQuery { service: "web".into(), tags, only_passing: false, is_imported: false, meta, filter };
    now(Query::Health(query.into()), Consistency::STALE)
}

#[tokio::test(start_paused = true)]
async fn a_deleted_token_is_refused_on_every_node_within_its_ttl() {
    for down_policy in DownPolicy::ALL {
        let world = closed(down_policy).await;
        let holder = Holder::new(&world, READS_AGENTS).await;
        for node in everywhere() {
            assert!(holder.may_read_agent(&world, node).await, "it works at once on {node}");
        }
        holder.delete(&world).await;
        for node in everywhere() {
            assert_eq!(ask(&world, node, &holder.caller, keys()).await.unwrap_err(), Refusal::unknown_token());
        }
        assert!(holder.may_read_agent(&world, CLIENTS[1]).await, "a client agent has a cache");
        sleep(TTL).await;
        if down_policy == DownPolicy::AsyncCache {
            for node in CLIENTS {
                assert!(holder.may_read_agent(&world, node).await, "this use only starts the refresh");
            }
            sleep(MOMENT).await;
        }
        for node in everywhere() {
            assert!(!holder.may_read_agent(&world, node).await, "{down_policy:?} on {node}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_refuses_at_once_what_was_revoked_through_it() {
    let world = closed(DownPolicy::ExtendCache).await;
    world.set_weather(Weather { slow_per_mille: 1000, slow_ms: 50, ..Weather::FAIR });
    for (round, server) in SERVERS.into_iter().cycle().take(30).enumerate() {
        let holder = Holder::new(&world, READS_AGENTS).await;
        assert!(holder.may_read_agent(&world, server).await);
        let emptied = Policy { rules: "".into(), ..Policy::clone(&holder.policy) };
        let change = match round % 2 {
            0 => AclRequest::Delete(AclId::Token(holder.token.accessor)),
            _ => AclRequest::Write(AclEntry::Policy(emptied.into())),
        };
        serve(&world, server, &management(), Body::Acl(change)).await.unwrap();
        assert!(!holder.may_read_agent(&world, server).await, "round {round} on {server}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_down_policy_decides_while_no_server_answers() {
    use DownPolicy::{Allow, AsyncCache, Deny, ExtendCache};
    for (policy, expected) in
        [(Allow, [true, true]), (Deny, [false; 2]), (ExtendCache, [true, false]), (AsyncCache, [true, false])]
    {
        let world = closed(policy).await;
        let known = Holder::new(&world, READS_AGENTS).await;
        let unknown = Holder::new(&world, READS_AGENTS).await;
        assert!(known.may_read_agent(&world, 5).await);
        world.node(5).acl().tokens().set(AgentToken::Recovery, "for-emergencies");
        world.cut(5, &SERVERS);
        sleep(TTL).await;
        assert_eq!(
            [known.may_read_agent(&world, 5).await, unknown.may_read_agent(&world, 5).await],
            expected,
            "{policy:?}"
        );
        let recovery = world.node(5).acl().permissions(&Caller::with_token("for-emergencies")).await.unwrap();
        assert!(
            recovery.allows(Resource::Agent, Access::Write, "n5")
                && !recovery.allows(Resource::Agent, Access::Read, "n4")
        );
        assert!(!world.node(5).acl().permissions(&unknown.caller).await.unwrap().allows(
            Resource::Acl,
            Access::Read,
            ""
        ));
        world.mend();
        until("servers decide again", async || unknown.may_read_agent(&world, 5).await).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_ends_as_soon_as_its_token_loses_a_right() {
    let world = closed(DownPolicy::ExtendCache).await;
    world.write(world.leader(), "a", "1").await.unwrap();
    for node in everywhere() {
        let holder = Holder::new(&world, READS_KEYS).await;
        let first = ask(&world, node, &holder.caller, keys()).await.unwrap().answer;
        assert_eq!(first.answer.entries(), 1);
        let wait = || timed(ask(&world, node, &holder.caller, newer(keys(), first.index, LONG)));
        let ((answered, waited), ()) = tokio::join!(wait(), async {
            sleep(MOMENT).await;
            // Somebody else's rules end no wait.
            Holder::new(&world, READS_AGENTS).await;
            sleep(MOMENT).await;
            holder.set_rules(&world, "").await;
        });
        let answer = answered.unwrap().answer;
        assert!(answer.answer.entries() == 0 && answer.is_filtered, "{answer:?}");
        assert!((2 * MOMENT..3 * MOMENT).contains(&waited), "{waited:?} on {node}");
        let ((answered, waited), ()) = tokio::join!(wait(), async {
            sleep(MOMENT).await;
            holder.delete(&world).await;
        });
        assert_eq!((answered.unwrap_err(), waited < 2 * MOMENT), (Refusal::unknown_token(), true), "on {node}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_that_is_hidden_from_a_token_ends_none_of_its_waits() {
    let world = closed(DownPolicy::ExtendCache).await;
    let holder = Holder::new(&world, r#"key "shown" { policy = "read" }"#).await;
    let seen = ask(&world, 4, &holder.caller, keys()).await.unwrap().answer.index;
    let ((answered, waited), ()) =
        tokio::join!(timed(ask(&world, 4, &holder.caller, newer(keys(), seen, LONG))), async {
            for key in ["hidden", "shown"] {
                sleep(MOMENT).await;
                world.write(world.leader(), key, "1").await.unwrap();
            }
        });
    assert_eq!((answered.unwrap().answer.answer.entries(), waited >= 2 * MOMENT), (1, true));
}

#[tokio::test(start_paused = true)]
async fn neither_kept_answers_nor_views_cross_tokens() {
    let world = closed(DownPolicy::ExtendCache).await;
    for name in ["one", "two"] {
        let node = Node { name: name.into(), address: "10.1.0.1".into(), ..Node::default() };
        let service = Some(Service { name: "web".into(), ..Service::default() });
        world.propose(1, Operation::Register(Registration { node, service, ..Registration::default() }.into())).await;
    }
    let holder = Holder::new(&world, r#"service "web" { policy = "read" } node "one" { policy = "read" }"#).await;
    let seen = async |node, caller: &Caller| {
        let answer = ask(&world, node, caller, health()).await.unwrap().answer;
        let Answer::Health(instances) = &answer.answer else { panic!("{answer:?}") };
        (instances.len(), answer.is_filtered)
    };
    sleep(MOMENT).await;
    for node in everywhere().chain(everywhere()) {
        assert_eq!(seen(node, &management()).await, (2, false));
        assert_eq!(seen(node, &holder.caller).await, (1, true));
        assert_eq!(seen(node, &Caller::anonymous()).await, (0, false));
    }
    holder.set_rules(&world, "").await;
    sleep(MOMENT).await;
    for node in everywhere() {
        assert_eq!(seen(node, &holder.caller).await, (0, true), "on {node}");
    }
    holder.delete(&world).await;
    sleep(MOMENT).await;
    for node in everywhere() {
        assert_eq!(
            ask(&world, node, &holder.caller, health()).await.unwrap_err(),
            Refusal::unknown_token(),
            "on {node}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_expired_token_is_deleted_and_its_waits_end() {
    let world = closed(DownPolicy::ExtendCache).await;
    let holder = Holder::expiring(&world, READS_KEYS, 90_000_000_000).await;
    let seen = ask(&world, 4, &holder.caller, keys()).await.unwrap().answer.index;
    let (answered, waited) = timed(ask(&world, 4, &holder.caller, newer(keys(), seen, LONG))).await;
    assert_eq!(answered.unwrap_err(), Refusal::unknown_token());
    assert!((85..=91).contains(&waited.as_secs()), "{waited:?}");
    let entry = now(Query::Acl(AclQuery::Entry(AclId::Token(holder.token.accessor))), Consistency::Default);
    assert_eq!(ask(&world, 4, &management(), entry).await.unwrap().answer.answer, Answer::Acl(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn tokens_go_by_the_wall_clock_after_a_fast_one_was_corrected() {
    let world = closed(DownPolicy::ExtendCache).await;
    world.set_wall_back(Duration::from_hours(48));
    let short = Holder::expiring(&world, READS_AGENTS, 60_000_000_000).await;
    let long = Holder::expiring(&world, READS_AGENTS, 600_000_000_000).await;
    let created_ms = short.token.created_ns as u64 / 1_000_000;
    assert!(created_ms.abs_diff(world.node(1).host().wall.now_ms()) < 5_000);
    sleep(Duration::from_secs(70)).await;
    for node in everywhere() {
        assert!(!short.may_read_agent(&world, node).await && long.may_read_agent(&world, node).await, "{node}");
    }
    let view = world.node(world.leader()).reads().view(&Caller::itself(), Consistency::Default).await.unwrap();
    assert_eq!([short, long].map(|holder| view.token(holder.token.accessor).is_some()), [false, true]);
}

#[tokio::test(start_paused = true)]
async fn a_client_agent_has_no_permissions_of_its_own() {
    let world = closed(DownPolicy::Allow).await;
    assert!(world.write(CLIENTS[0], "a", "1").await.is_err());
    assert_eq!(ask(&world, CLIENTS[0], &management(), keys()).await.unwrap().answer.answer.entries(), 0);
    // Not even a management token may skip the checks of the leader.
    let operation = Operation::Acl(AclOperation::Create(AclEntry::Policy(Policy::default().into())));
    let reply = serve(&world, CLIENTS[0], &management(), Body::Propose(Proposal { operation, term: None })).await;
    assert_eq!(reply.unwrap_err().to_string(), "Permission denied: only servers may ask this");
}

#[tokio::test(start_paused = true)]
async fn a_client_agent_without_acls_is_no_way_around_the_servers() {
    let acl = AclConfig {
        default_policy: DefaultPolicy::Deny,
        initial_management: MANAGEMENT.into(),
        ..AclConfig::default()
    };
    let world = World::start_with(|config, others| {
        if config.consensus.is_some() {
            config.acl = Some(acl.clone());
            others.tags.insert(ACLS_TAG.to_owned(), "1".to_owned());
        }
    })
    .await;
    until("it finds a server", async || ask(&world, 4, &management(), keys()).await.is_ok()).await;
    let list = || Body::Pool(PoolRequest::Keys { request: KeyRequest::List, relay_factor: 0 });
    assert!(matches!(serve(&world, 4, &Caller::anonymous(), list()).await, Err(Refusal::Denied(_))));
    assert!(!matches!(serve(&world, 4, &management(), list()).await, Err(Refusal::Denied(_))));
}

#[tokio::test(start_paused = true)]
async fn the_last_server_still_decides_who_may_see_the_membership() {
    let world = closed(DownPolicy::Allow).await;
    let [leader, follower, last] = world.roles();
    ask(&world, last, &management(), keys()).await.unwrap();
    world.kill(leader);
    world.kill(follower);
    sleep(TTL).await;
    let decide = async |caller| world.node(CLIENTS[0]).acl().require_operator_read(&caller, Consistency::STALE).await;
    assert_eq!(decide(management()).await, Ok(()));
    assert!(matches!(decide(Caller::anonymous()).await, Err(Refusal::Denied(_))));
}

#[tokio::test(start_paused = true)]
async fn a_server_needs_no_token_to_leave() {
    let world = closed(DownPolicy::Deny).await;
    let [leader, follower, _] = world.roles();
    let count = || world.node(leader).status().servers.len();
    until("all are members", async || count() == 3).await;
    world.leave(follower).await;
    assert_eq!(count(), 2);
}

#[tokio::test(start_paused = true)]
async fn nobody_writes_to_the_log_by_naming_what_does_not_exist() {
    let world = closed(DownPolicy::Deny).await;
    sleep(MOMENT).await;
    let id = world.node(1).host().random.uuid();
    let proposals = || world.proposals_at(world.leader());
    let before = proposals();
    for operation in [
        Operation::SessionDestroy(id.try_into().unwrap()),
        Operation::QueryDelete(id),
        Operation::QueryCreate(Box::default()),
    ] {
        let reply = serve(&world, 4, &Caller::anonymous(), Body::Propose(Proposal { operation, term: None })).await;
        assert!(matches!(reply, Ok(Reply::Written(_))), "{reply:?}");
    }
    assert_eq!(proposals(), before);
}

#[tokio::test(start_paused = true)]
async fn nobody_writes_to_the_log_without_a_right_to_write() {
    let world = closed(DownPolicy::Deny).await;
    let reader = Holder::new(&world, READS_KEYS).await.caller;
    let node = Node { name: "host".into(), address: "10.1.0.1".into(), ..Node::default() };
    let same = Registration { node, ..Registration::default() };
    world.propose(1, Operation::Register(same.clone().into())).await;
    sleep(MOMENT).await;
    let before = world.proposals_at(world.leader());

    let bare = Registration { node: Node { name: "host".into(), ..Node::default() }, ..Registration::default() };
    let skipping = Registration { skip_node_update: true, ..bare };
    let orphan = Check { id: "c".into(), service_id: "unknown".into(), ..Check::default() };
    let propose = async |operation| serve(&world, 4, &reader, Body::Propose(Proposal { operation, term: None })).await;
    for operation in [
        Operation::Register(same.into()),
        Operation::Register(skipping.clone().into()),
        Operation::UpdateCoordinates(Vec::new()),
    ] {
        let reply = propose(operation).await;
        assert!(matches!(reply, Ok(Reply::Written(Response::Done))), "{reply:?}");
    }
    let reply = propose(Operation::Register(Registration { checks: vec![orphan], ..skipping }.into())).await;
    assert!(matches!(reply, Ok(Reply::Written(Response::Refused(_)))), "{reply:?}");

    let key = |verb| KeyOperation { key: "a".into(), verb };
    assert!(matches!(propose(Operation::Key(key(KeyVerb::CheckIndex(1)))).await, Err(Refusal::Denied(_))));
    for operations in [Vec::new(), vec![TxnOperation::Key(key(KeyVerb::GetOrEmpty))]] {
        let txn = Body::Txn(Txn { operations, writes: true, ..Txn::default() });
        assert!(matches!(serve(&world, 4, &reader, txn).await, Err(Refusal::Denied(_))));
    }
    assert_eq!(world.proposals_at(world.leader()), before);
}

#[tokio::test(start_paused = true)]
async fn a_list_of_names_wakes_for_the_values_that_its_token_may_read() {
    let world = closed(DownPolicy::ExtendCache).await;
    let holder = Holder::new(&world, r#"key "a/shown" { policy = "read" }"#).await;
    let write_both = async |value| {
        for key in ["a/hidden", "a/shown"] {
            sleep(MOMENT).await;
            world.write(world.leader(), key, value).await.unwrap();
        }
    };
    write_both("1").await;
    let names = now(Query::KeyNames { prefix: "a/".into(), separator: [].into() }, Consistency::Default);
    let seen = ask(&world, 4, &holder.caller, names.clone()).await.unwrap().answer.index;
    let ((answered, waited), ()) =
        tokio::join!(timed(ask(&world, 4, &holder.caller, newer(names, seen, LONG))), write_both("2"));
    assert!(answered.unwrap().answer.index > seen && (2 * MOMENT..3 * MOMENT).contains(&waited), "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn a_server_without_a_leader_still_knows_its_tokens() {
    let world = closed(DownPolicy::Allow).await;
    let holder = Holder::new(&world, READS_KEYS).await;
    sleep(MOMENT).await;
    world.cut(1, &[2, 3]);
    world.cut(2, &[3]);
    sleep(TTL * 3).await;
    assert!(!holder.may_read_agent(&world, 5).await, "down_policy doesn't apply");
}

#[tokio::test(start_paused = true)]
async fn the_last_follower_still_knows_its_tokens() {
    let world = closed(DownPolicy::ExtendCache).await;
    let holder = Holder::new(&world, READS_AGENTS).await;
    sleep(MOMENT).await;
    let [leader, follower, _] = world.roles();
    world.kill(leader);
    world.kill(follower);
    sleep(TTL).await;
    assert!(holder.may_read_agent(&world, 5).await);
}

#[tokio::test(start_paused = true)]
async fn with_down_policy_deny_a_restarted_server_accepts_no_token_that_was_deleted_meanwhile() {
    let mut world = closed(DownPolicy::Deny).await;
    let kept = Holder::new(&world, READS_AGENTS).await;
    let deleted = Holder::new(&world, READS_AGENTS).await;
    let [leader, follower, _] = world.roles();
    sleep(MOMENT).await;
    world.kill(follower);
    // More than one message holds, so that it hears from the leader before it learns of the deletion.
    for number in 0..100 {
        world.write(leader, &number.to_string(), &"x".repeat(100 << 10)).await.unwrap();
    }
    deleted.delete(&world).await;
    world.set_weather(Weather { slow_per_mille: 1000, slow_ms: 50, ..Weather::FAIR });
    world.restart(follower, |config, _| config.acl = settings(DownPolicy::Deny)).await;
    let deadline = tokio::time::Instant::now() + LONG;
    while !kept.may_read_agent(&world, follower).await {
        assert!(tokio::time::Instant::now() < deadline, "it catches up");
        sleep(Duration::from_millis(5)).await;
    }
    assert!(!deleted.may_read_agent(&world, follower).await);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_distrusts_its_state_never_says_that_nothing_exists() {
    let world = closed(DownPolicy::Deny).await;
    let holder = Holder::new(&world, READS_KEYS).await;
    let [leader, follower, _] = world.roles();
    world.write(leader, "a", "1").await.unwrap();
    sleep(MOMENT).await;
    world.cut(follower, &SERVERS);
    sleep(TTL * 2).await;
    let node = world.node(follower);
    let stale = now(Query::Keys("".into()), Consistency::STALE);
    assert!(!node.acl().permissions(&holder.caller).await.unwrap().allows(Resource::Key, Access::Read, "a"));
    assert_eq!(ask(&world, follower, &holder.caller, stale).await.unwrap().answer.answer.entries(), 1);
    // DNS answers from a view.
    assert!(node.reads().view_now(&holder.caller, Consistency::STALE).is_none());
    assert!(node.reads().view(&holder.caller, Consistency::STALE).await.is_err());
    world.mend();
    until("it has a view again", async || node.reads().view_now(&holder.caller, Consistency::STALE).is_some()).await;
}

#[tokio::test(start_paused = true)]
async fn a_lasting_request_learns_that_its_right_is_gone() {
    let world = closed(DownPolicy::ExtendCache).await;
    for (node, limit) in [(1, MOMENT), (5, TTL * 2)] {
        let holder = Holder::new(&world, READS_AGENTS).await;
        let mut lost =
            Box::pin(world.node(node).acl().permission_lost(&holder.caller, Resource::Agent, Access::Read, "any"));
        assert!(tokio::time::timeout(LONG, &mut lost).await.is_err());
        holder.set_rules(&world, READS_KEYS).await;
        assert!(tokio::time::timeout(limit, lost).await.is_ok(), "on {node}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_agent_cannot_propose_internal_commands_while_acls_are_off() {
    let world = World::start().await;
    let leader = world.leader();
    for operation in [
        Operation::Reap(u64::MAX),
        Operation::AdvanceIndex,
        Operation::Txn(Vec::new()),
        Operation::Acl(AclOperation::Expire),
        Operation::SetCa(Box::default()),
        Operation::SetServiceCa(Box::default()),
        Operation::Migrate(0, quorate_state::MigrationStep::HandBack.into()),
        Operation::Config(Box::default()),
        Operation::Documents(Box::default()),
    ] {
        // The agent skips its own check, and claims to be a server.
        let request = Request::by(Caller::itself(), Body::Propose(Proposal { operation, term: None }));
        let bytes = message::encode_request(&request, FORMAT_NEWEST).unwrap();
        let reply = world.node(leader).serve_bytes(&bytes, Asker::Client(ip(CLIENTS[0]))).await;
        let refusal = message::decode_reply(&reply).unwrap().expect_err(&format!("{request:?}"));
        assert_eq!(refusal.to_string(), "Permission denied: only servers may ask this");
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_token_frees_its_leaves_and_an_idle_one_survives_an_outage() {
    const RULES: &str = r#"service "web" { policy = "write" }"#;
    let world = World::start_with(|config, _| {
        config.acl = settings(DownPolicy::ExtendCache);
        config.connect = true;
    })
    .await;
    let leaf = async |node: u8, caller: &Caller| {
        let request = IdentityRequest { datacenter: "".into(), client: None, wait: None };
        world.node(node).identities().leaf(caller.clone(), "web".to_owned(), request).await
    };
    until("there is a CA", async || leaf(CLIENTS[0], &management()).await.is_ok()).await;
    let idle = Holder::new(&world, RULES).await;
    let deleted = Holder::new(&world, RULES).await;
    let kept = leaf(CLIENTS[0], &idle.caller).await.unwrap();
    let on_client = Arc::downgrade(&leaf(CLIENTS[0], &deleted.caller).await.unwrap());
    let on_server = Arc::downgrade(&leaf(world.leader(), &deleted.caller).await.unwrap());
    assert_eq!((on_client.strong_count(), on_server.strong_count()), (1, 1));

    deleted.delete(&world).await;
    sleep(Duration::from_secs(150)).await;
    assert_eq!((on_client.strong_count(), on_server.strong_count()), (0, 0));

    SERVERS.into_iter().for_each(|server| world.kill(server));
    sleep(LONG).await;
    assert!(Arc::ptr_eq(&leaf(CLIENTS[0], &idle.caller).await.unwrap(), &kept));
}

#[tokio::test(start_paused = true)]
async fn dns_keeps_its_view_when_the_token_expires_during_an_outage() {
    let world = closed(DownPolicy::ExtendCache).await;
    let node = world.node(CLIENTS[0]);
    let caller = management();
    // The steps that DNS takes when it can't answer immediately.
    let look_up = async || {
        let view = node.reads().view(&caller, Consistency::STALE).await?;
        node.reads().complete(view, Consistency::STALE, vec![Subject::service("web")]).await
    };
    look_up().await.unwrap();
    SERVERS.into_iter().for_each(|server| world.kill(server));
    sleep(TTL).await;
    assert!(
        node.reads().view_now(&caller, Consistency::STALE).unwrap().edition_of_service("web").is_none(),
        "it has expired"
    );
    assert!(look_up().await.unwrap().edition_of_service("web").is_some());
}

#[tokio::test(start_paused = true)]
async fn the_read_only_policy_is_built_in() {
    let world = closed(DownPolicy::Deny).await;
    let delete = Body::Acl(AclRequest::Delete(AclId::Policy(READ_ONLY_POLICY)));
    let refusal = serve(&world, 1, &management(), delete).await.unwrap_err().to_string();
    assert!(refusal.contains("not permitted on the builtin builtin/global-read-only policy"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn a_write_does_not_replace_what_was_written_after_its_permissions_were_checked() {
    let world = closed(DownPolicy::ExtendCache).await;
    let web = Holder::new(&world, r#"service "web" { policy = "write" }"#).await;
    let leader = world.leader();
    let node = Node { name: "n".into(), address: "10.0.0.9".into(), ..Node::default() };
    let service =
        |id: &str, name: &str| Service { node: "n".into(), id: id.into(), name: name.into(), ..Service::default() };
    let register = |service| {
        let registration =
            Registration { node: node.clone(), service, skip_node_update: true, ..Registration::default() };
        calls::commit(Operation::Register(registration.into()))
    };
    let commit = async |service, caller: &Caller| world.node(leader).call(register(service).by(caller.clone())).await;
    let manager = management();
    commit(None, &manager).await.unwrap();

    let (first, second) = tokio::join!(biased; commit(Some(service("a", "db")), &manager), commit(Some(service("a", "web")), &web.caller));
    assert!(first.is_ok() && matches!(second, Err(Refusal::Denied(_))), "{first:?} {second:?}");

    let mut txn = Txn { writes: true, ..Txn::default() };
    txn.push(Ok(TxnOperation::Service(quorate_state::CatalogVerb::Set, service("b", "web").into())));
    let (first, second) = tokio::join!(biased; commit(Some(service("b", "db")), &manager), serve(&world, leader, &web.caller, Body::Txn(txn)));
    assert!(first.is_ok() && format!("{second:?}").contains("Permission denied"), "{first:?} {second:?}");

    // Both may do that.
    let own = || commit(Some(service("c", "web")), &web.caller);
    assert!(matches!(tokio::join!(own(), own()), (Ok(Response::Done), Ok(Response::Done))));
}
