//! What a server of Consul answers to a call. The input is the answer to every call of many kinds of request.

#![no_main]

#[path = "../../../crates/consul/rpc/src/protobuf.rs"]
#[allow(dead_code, reason = "only its decoder reads outside bytes")]
mod protobuf;
#[path = "../../../crates/consul/rpc/tests/scripted.rs"]
mod scripted;

use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use quorate_protocol::{
    AclQuery, Ask, Body, ConfigQuery, Consistency, FederationRequest, FilterText, HealthQuery, NodeMeta, Query,
    StatusFreshness, SummaryQuery, Tags, TokenFilter,
};

fuzz_target!(|bytes: &[u8]| {
    check_protobuf(bytes);
    let answer = bytes.to_vec();
    let agent = scripted::Agent::new(move |_| Some(answer.clone()));
    tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
        for body in requests() {
            drop(agent.ask(body).await);
        }
    });
});

/// `auto_config` and subscriptions need TLS or HTTP/2 around them, so their decoder is called directly.
fn check_protobuf(bytes: &[u8]) {
    use quorate_base::schema::Shape::{Bool, Int, List, Record, Text};
    use quorate_base::schema::{Field, tagged};
    const PART: &[Field] = &[tagged(1, "flag", Bool), tagged(2, "number", Int)];
    const SCHEMA: &[Field] = &[tagged(1, "text", Text), tagged(2, "parts", List(&Record(PART)))];
    drop(protobuf::decode(bytes, SCHEMA));
    let text = String::from_utf8_lossy(bytes);
    assert_eq!(protobuf::decode(&protobuf::encode_texts(&[(1, &text)]), SCHEMA).unwrap()["text"], *text);
}

fn requests() -> impl Iterator<Item = Body> {
    let consistency = Consistency::Stale(Some(Duration::from_secs(1)));
    let asks = queries().into_iter().map(move |query| Body::Ask(Ask { query, consistency, wait: None, near: None }));
    asks.chain([
        Body::Resolve,
        Body::Servers,
        Body::Status(StatusFreshness::After(Consistency::Default)),
        FederationRequest::Coordinates.into(),
        FederationRequest::Replication.into(),
    ])
}

fn queries() -> Vec<Query> {
    let health = HealthQuery {
        service: "consul".into(),
        tags: Tags::default(),
        only_passing: true,
        is_imported: false,
        meta: NodeMeta::default(),
        filter: FilterText::default(),
    };
    vec![
        Query::Keys("".into()),
        Query::Health(Box::new(health)),
        Query::Sessions,
        Query::AllPrepared,
        Query::Summary(SummaryQuery::Nodes(FilterText::default())),
        Query::Summary(SummaryQuery::Services(FilterText::default())),
        Query::Acl(AclQuery::Tokens(TokenFilter::default())),
        Query::Acl(AclQuery::Policies),
        Query::ServiceRoots,
        ConfigQuery::Intentions { filter: String::new() }.into(),
        ConfigQuery::Rules("web".to_owned()).into(),
        ConfigQuery::Chain { service: "web".to_owned(), options: String::new() }.into(),
        ConfigQuery::Entry { kind: "service-defaults".to_owned(), name: "web".to_owned() }.into(),
    ]
}
