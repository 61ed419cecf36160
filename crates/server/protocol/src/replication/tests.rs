//! Two states, one copying from the other.

use quorate_state::{
    AclOperation, AuthMethod, Changes, Command, ConfigChange, ConfigEntry, Federation, FederationOperation,
    KeyOperation, KeyValue, KeyVerb, Link, Operation, OwnedPrefix, Policy, Refusal, Response, RestoreStep, Token,
    TxnOperation,
};

use super::*;

struct Datacenter {
    name: &'static str,
    state: State,
    log_index: u64,
}

fn keys() -> Feed {
    Feed::Keys("config/".into())
}

fn federation() -> Federation {
    let prefixes = vec![OwnedPrefix { prefix: "config/".into(), owner: "east".into() }];
    Federation {
        prefixes,
        datacenters: vec!["east".into(), "west".into(), "north".into()],
        ..Federation::found(Uuid::nil(), 0, "east")
    }
}

fn token(number: u128) -> Token {
    Token { accessor: Uuid::from_u128(number), secret: format!("secret-{number}").as_str().into(), ..Token::default() }
}

fn policy(number: u128, name: &str) -> AclEntry {
    AclEntry::Policy(Policy { id: Uuid::from_u128(number), name: name.into(), ..Policy::default() }.into())
}

fn set(value: &str) -> KeyVerb {
    KeyVerb::Set(KeyValue { value: value.as_bytes().into(), flags: 0 })
}

fn pair() -> (Datacenter, Datacenter) {
    (Datacenter::new("east", 1), Datacenter::new("west", 2))
}

impl Datacenter {
    fn new(name: &'static str, incarnation: u128) -> Self {
        let mut own = Self { name, state: State::new(), log_index: 1 };
        own.adopt(federation(), incarnation);
        own
    }

    /// Also checks that a snapshot would bring back the same state.
    fn apply(&mut self, operation: Operation) -> Response {
        self.log_index += 1;
        let response = self.state.apply(self.log_index, Command::new(1, operation), &mut Changes::default());
        let mut again = State::from_records();
        self.state.records().for_each(|record| again.push(record));
        assert_eq!(again.finish(), self.state);
        response
    }

    fn federate(&mut self, operation: FederationOperation) -> bool {
        self.apply(Operation::Federation(operation.into())) == Response::Flag(true)
    }

    fn adopt(&mut self, federation: Federation, incarnation: u128) {
        let datacenter = self.name.into();
        let incarnation = Uuid::from_u128(incarnation);
        assert!(self.federate(FederationOperation::Adopt { datacenter, incarnation, federation: federation.into() }));
    }

    fn acl(&mut self, operation: AclOperation) {
        let response = self.apply(Operation::Acl(operation));
        assert!(!matches!(response, Response::Refused(_)), "{response:?}");
    }

    fn create(&mut self, token: Token) {
        self.acl(AclOperation::Create(AclEntry::Token(token.into())));
    }

    fn delete(&mut self, number: u128) {
        self.acl(AclOperation::Delete(AclId::Token(Uuid::from_u128(number))));
    }

    fn key(&mut self, key: &str, verb: KeyVerb) -> Response {
        self.apply(Operation::Key(KeyOperation { key: key.into(), verb }))
    }

    fn restore(&mut self, saved: &State) {
        let id = Uuid::nil();
        let records = saved.records().collect();
        for step in
            [RestoreStep::Begin(id), RestoreStep::Add { id, number: 0, records }, RestoreStep::Commit { id, steps: 1 }]
        {
            assert_eq!(self.apply(Operation::Restore(step)), Response::Done);
        }
    }

    fn plan(&self, feed: &Feed, source: &Self) -> Update {
        let pull = Pull {
            feed: feed.clone(),
            cursor: self.state.cursor(feed).cloned(),
            wants_tokens: true,
            wait: Duration::ZERO,
        };
        Update::plan(feed, pull.answer(&source.state, Uuid::nil()).expect("it is federated"), &self.state)
    }

    /// Commits an update in two steps, of which the first must not show.
    fn commit(&mut self, feed: &Feed, update: Update) -> bool {
        let before = (self.keys(), self.tokens());
        assert!(self.federate(FederationOperation::Copy {
            feed: feed.clone(),
            step: 0,
            changes: update.changes.into(),
            end: None
        }));
        assert_eq!((self.keys(), self.tokens()), before);
        self.federate(FederationOperation::Copy {
            feed: feed.clone(),
            step: 1,
            changes: [].into(),
            end: Some(update.end),
        })
    }

    fn copy(&mut self, feed: &Feed, source: &mut Self) {
        let update = self.plan(feed, source);
        assert_eq!(update.conflicts, [""; 0]);
        assert!(source.federate(FederationOperation::Revoke(update.to_revoke.clone())));
        assert!(self.commit(feed, update));
    }

    /// Writes a config entry; an empty body deletes it.
    fn configure(&mut self, name: &str, body: &str) -> Response {
        let kind = "kind".to_owned();
        let name = name.to_owned();
        let edit = match body {
            "" => ConfigEdit::Delete { kind, name },
            _ => ConfigEdit::Put(ConfigEntry { kind, name, body: body.into(), ..ConfigEntry::default() }.into()),
        };
        let since = self.state.last_change(&Topic::Config);
        self.apply(Operation::Config(ConfigChange { since, edits: vec![edit] }.into()))
    }

    fn config(&self) -> Vec<String> {
        self.state.config_entries().map(|entry| format!("{}={}", entry.name, entry.body)).collect()
    }

    fn tokens(&self) -> Vec<u128> {
        self.state.tokens().map(|token| token.accessor.as_u128()).collect()
    }

    fn keys(&self) -> Vec<String> {
        self.state
            .keys_under(b"")
            .map(|(key, entry)| format!("{}={}", key.as_bytes().escape_ascii(), entry.value.escape_ascii()))
            .collect()
    }
}

#[test]
fn a_copy_loses_deleted_config_entries_even_after_their_marks_are_gone() {
    let (mut east, mut west) = pair();
    for name in ["A", "b", "c"] {
        east.configure(name, "1");
    }
    west.copy(&Feed::Config, &mut east);
    assert_eq!(west.configure("d", "1"), Response::Refused(Refusal::NotPrimary));
    east.configure("a", "");
    west.copy(&Feed::Config, &mut east);
    assert_eq!(west.config(), ["b=1", "c=1"]);
    east.configure("b", "");
    east.configure("C", "2");
    east.apply(Operation::Reap(Index::MAX));
    west.copy(&Feed::Config, &mut east);
    assert_eq!(west.config(), ["C=2"]);
}

#[test]
fn config_entries_from_before_the_federation_go_only_with_consent() {
    let (mut east, mut west) = pair();
    east.configure("same", "1");
    west.configure("same", "1");
    west.configure("own", "1");
    assert_eq!(west.plan(&Feed::Config, &east).conflicts, [r#"kind "own""#]);
}

#[test]
fn a_copy_loses_deleted_keys_even_after_their_tombstones_are_gone() {
    let (mut east, mut west) = pair();
    for key in ["config/a", "config/b", "config/c", "other"] {
        east.key(key, set("1"));
    }
    west.copy(&keys(), &mut east);
    east.key("config/a", KeyVerb::Delete);
    west.copy(&keys(), &mut east);
    assert_eq!(west.keys(), ["config/b=1", "config/c=1"]);
    east.key("config/b", KeyVerb::Delete);
    east.apply(Operation::Reap(Index::MAX));
    west.copy(&keys(), &mut east);
    assert_eq!(west.keys(), ["config/c=1"]);
}

#[test]
fn a_copy_is_read_only_until_replication_stops() {
    let (mut east, mut west) = pair();
    west.copy(&keys(), &mut east);
    for (key, verb) in
        [("config/a", set("1")), ("config/a", KeyVerb::Delete), ("con", KeyVerb::DeleteTree), ("", KeyVerb::DeleteTree)]
    {
        assert!(matches!(west.key(key, verb.clone()), Response::Refused(_)), "{key}");
        let step = TxnOperation::Key(KeyOperation { key: key.into(), verb });
        assert!(matches!(west.apply(Operation::Txn(vec![step])), Response::Txn(Err(_))), "{key}");
    }
    assert_eq!(west.key("config", set("1")), Response::Flag(true));
    west.adopt(Federation { revision: 1, prefixes: Vec::new(), ..federation() }, 3);
    assert_eq!(west.key("config/a", set("1")), Response::Flag(true));
}

#[test]
fn a_key_written_during_the_first_copy_is_not_overwritten() {
    let (mut east, mut west) = pair();
    east.key("config/a", set("east"));
    let update = west.plan(&keys(), &east);
    west.key("config/a", set("west"));
    assert!(!west.commit(&keys(), update));
    assert_eq!(west.plan(&keys(), &east).conflicts, [r#"key "config/a""#]);
}

#[test]
fn a_token_deleted_during_a_former_primarys_first_copy_is_reported() {
    let (mut east, mut west) = pair();
    east.create(token(10));
    west.copy(&Feed::Acls, &mut east);
    west.adopt(federation().moved_to("west"), 2);
    // East wins without ever hearing of that move.
    west.adopt(Federation { epoch: 100, ..federation() }, 2);
    let update = west.plan(&Feed::Acls, &east);
    west.delete(10);
    assert!(!west.commit(&Feed::Acls, update));
    west.copy(&Feed::Acls, &mut east);
    assert!(east.tokens().is_empty());
}

#[test]
fn a_source_that_has_lost_its_data_needs_consent() {
    let (mut east, mut west) = pair();
    east.key("config/a", set("1"));
    east.acl(AclOperation::Create(policy(10, "web")));
    west.copy(&keys(), &mut east);
    west.copy(&Feed::Acls, &mut east);
    let empty = Datacenter::new("east", 3);
    assert_eq!(west.plan(&keys(), &empty).conflicts, [r#"key "config/a""#]);
    assert_eq!(west.plan(&Feed::Acls, &empty).conflicts, [r#"policy "web""#]);
}

#[test]
fn policies_may_swap_names_and_local_tokens_keep_their_links() {
    let (mut east, mut west) = pair();
    for (number, name) in [(10, "a"), (11, "b"), (12, "c")] {
        east.acl(AclOperation::Create(policy(number, name)));
    }
    east.create(Token { is_local: true, ..token(21) });
    west.copy(&Feed::Acls, &mut east);
    let [kept, gone] = [10, 12].map(|number| Link::to(Uuid::from_u128(number)));
    west.create(Token {
        is_local: true,
        grants: Grants { policies: vec![kept.clone(), gone.clone()], ..Grants::default() },
        ..token(20)
    });
    east.acl(AclOperation::Delete(AclId::Policy(gone.id)));
    for (number, name) in [(10, "c"), (11, "a"), (10, "b")] {
        east.acl(AclOperation::Update(policy(number, name)));
    }
    west.copy(&Feed::Acls, &mut east);
    assert!(west.state.policies().map(|it| &*it.name).eq(["b", "a"]));
    let shown = west.state.tokens().map(|it| west.state.acl_named(AclEntry::Token(it.clone())));
    let links = shown.flat_map(|token| token.grants().unwrap().policies.clone());
    assert_eq!(Vec::from_iter(links.map(|link| link.id)), [kept.id]);
}

#[test]
fn a_token_from_a_login_survives_without_its_auth_method() {
    let (mut east, mut west) = pair();
    let method = || {
        AclOperation::Create(AclEntry::AuthMethod(AuthMethod { name: "jwt".into(), ..AuthMethod::default() }.into()))
    };
    east.acl(method());
    east.create(Token { auth_method: "jwt".into(), ..token(20) });
    west.copy(&Feed::Acls, &mut east);
    west.acl(method());
    west.acl(AclOperation::Delete(AclId::AuthMethod("jwt".into())));
    assert_eq!(west.tokens(), [20]);
    east.acl(AclOperation::Delete(AclId::AuthMethod("jwt".into())));
    west.copy(&Feed::Acls, &mut east);
    assert!(west.tokens().is_empty());
}

#[test]
fn deletions_survive_a_forced_move_and_the_old_primary_stops_writing() {
    let (mut east, mut west) = pair();
    east.create(token(20));
    west.copy(&Feed::Acls, &mut east);
    west.adopt(federation().moved_to("west"), 3);
    assert!(west.state.check_bootstrap(None).is_err());
    west.create(token(21));
    west.create(token(22));
    east.delete(20);
    east.delete(21);
    east.adopt(federation().moved_to("west"), 4);
    assert_eq!(
        east.apply(Operation::Acl(AclOperation::Create(policy(10, "late")))),
        Response::Refused(Refusal::NotPrimary)
    );
    east.copy(&Feed::Acls, &mut west);
    assert_eq!([east.tokens(), west.tokens()], [[22], [22]]);
}

#[test]
fn an_accessor_can_be_used_again() {
    let (mut east, mut west) = pair();
    for _ in 0..3 {
        east.delete(20);
        east.create(token(20));
        west.copy(&Feed::Acls, &mut east);
        assert_eq!(west.tokens(), [20]);
    }
}

#[test]
fn only_a_restore_in_the_primary_brings_a_deleted_token_back() {
    let (mut east, mut west) = pair();
    east.create(token(20));
    let saved = east.state.clone();
    east.delete(20);
    east.create(token(21));
    west.copy(&Feed::Acls, &mut east);
    west.restore(&saved);
    assert!(west.tokens().is_empty());
    west.copy(&Feed::Acls, &mut east);
    assert_eq!(west.tokens(), [21]);
    east.restore(&saved);
    west.copy(&Feed::Acls, &mut east);
    assert_eq!([east.tokens(), west.tokens()], [[20], [20]]);
}

#[test]
fn no_two_datacenters_choose_the_same_epoch() {
    let epochs =
        |name| (1..7).map(|epoch| Federation { epoch, ..federation() }.moved_to(name).epoch).collect::<Vec<_>>();
    assert_eq!(["east", "west", "north"].map(epochs), [[4, 4, 4, 7, 7, 7], [2, 5, 5, 5, 8, 8], [3, 3, 6, 6, 6, 9]]);
}

#[test]
fn what_a_datacenter_did_on_its_own_needs_consent_and_never_reaches_the_primary() {
    let removed = |west: &mut Datacenter| {
        west.adopt(Federation { revision: 1, removed: vec!["west".into()], ..federation() }, 3);
        west.adopt(Federation { revision: 2, ..federation() }, 4);
    };
    let reconfigured = |west: &mut Datacenter| assert!(west.federate(FederationOperation::OwnAcls(Uuid::from_u128(3))));
    for go_alone in [removed, reconfigured] {
        let (mut east, mut west) = pair();
        east.create(token(20));
        west.copy(&Feed::Acls, &mut east);
        go_alone(&mut west);
        west.delete(20);
        west.create(token(21));
        let update = west.plan(&Feed::Acls, &east);
        assert_eq!((update.conflicts.len(), update.to_revoke.len()), (2, 0), "{update:?}");
        assert!(west.commit(&Feed::Acls, update));
        assert_eq!((west.tokens(), west.state.revoked_after(0).count()), (vec![20], 0));
    }
}

#[test]
fn a_source_that_starts_from_an_old_disk_sends_everything() {
    let (mut east, mut west) = pair();
    east.create(token(1));
    let mut rolled_back = Datacenter { name: "east", state: east.state.clone(), log_index: east.log_index };
    east.create(token(2));
    west.copy(&Feed::Acls, &mut east);
    // This deletion gets the index that the replica has already seen.
    rolled_back.delete(1);
    let cursor = west.state.cursor(&Feed::Acls).cloned();
    let pull = Pull { feed: Feed::Acls, cursor, wants_tokens: true, wait: Duration::ZERO };
    let delta = pull.answer(&rolled_back.state, Uuid::max()).unwrap();
    let update = Update::plan(&Feed::Acls, delta, &west.state);
    assert!(west.commit(&Feed::Acls, update));
    assert_eq!(west.tokens(), rolled_back.tokens());
}

#[test]
fn a_local_token_gets_its_policy_back_with_the_primary() {
    let (mut east, mut west) = pair();
    let id = Uuid::from_u128(7);
    let shown = |at: &Datacenter| {
        let token = at.state.acl_entry(&AclId::Token(Uuid::from_u128(9))).map(|it| at.state.acl_named(it));
        let links = token.as_ref().and_then(AclEntry::grants).map_or(0, |grants| grants.policies.len());
        (links, at.state.policies().count(), at.state.placeholders().count())
    };
    east.acl(AclOperation::Create(policy(7, "linked")));
    west.copy(&Feed::Acls, &mut east);
    let grants = Grants { policies: vec![Link::to(id)], ..Grants::default() };
    west.create(Token { is_local: true, grants: grants.clone(), ..token(9) });
    let saved = east.state.clone();

    east.acl(AclOperation::Delete(AclId::Policy(id)));
    west.copy(&Feed::Acls, &mut east);
    assert_eq!(shown(&west), (0, 0, 1));
    assert!(west.state.check_no_placeholders(&grants).is_err());
    east.restore(&saved);
    west.copy(&Feed::Acls, &mut east);
    assert_eq!(shown(&west), (1, 1, 0));

    // The placeholder stays through other changes, and goes after its last token.
    for operation in [AclOperation::Delete(AclId::Policy(id)), AclOperation::Create(policy(8, "linked"))] {
        east.acl(operation);
        west.copy(&Feed::Acls, &mut east);
    }
    assert_eq!(shown(&west), (0, 1, 1));
    west.delete(9);
    east.acl(AclOperation::Delete(AclId::Policy(Uuid::from_u128(8))));
    west.copy(&Feed::Acls, &mut east);
    assert_eq!(shown(&west), (0, 0, 0));
}

#[test]
fn a_token_whose_secret_stays_needs_no_consent() {
    let (mut east, mut west) = pair();
    east.create(Token { accessor: Uuid::from_u128(7), ..token(8) });
    west.create(token(8));
    west.create(token(9));
    assert_eq!(west.plan(&Feed::Acls, &east).conflicts, [format!("token {} \"\"", Uuid::from_u128(9))]);
}
