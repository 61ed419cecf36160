//! What format 15 has added. The values here never change.

use std::net::IpAddr;

use quorate_state::{Operation, Record, Stamp, Topic, VirtualIp};

use crate::codec::{decode_record, encode_record};
use crate::{Ask, Body, ConfigQuery, Consistency, HealthQuery, LocalKey, Query, ServiceCaRequest};

fn manual() -> Vec<IpAddr> {
    vec![[10, 0, 0, 1].into(), [0xfd00, 0, 0, 0, 0, 0, 0, 1].into()]
}

pub(super) fn operations() -> Vec<(&'static str, Operation)> {
    vec![("set-manual-ips", Operation::SetManualIps("Web".into(), manual()))]
}

pub(super) fn records() -> Vec<(&'static str, Record)> {
    let stamp = Stamp { created: 7, modified: 300 };
    let entry = VirtualIp { service: "Web".into(), address: [240, 0, 1, 44].into(), manual: manual(), stamp };
    vec![
        ("virtual-ip", Record::VirtualIp(entry.into())),
        ("last-virtual-ip", Record::LastVirtualIp(300)),
        ("mark-virtual-ips", Record::Mark(Topic::VirtualIps, 4)),
    ]
}

pub(crate) fn requests() -> Vec<(String, Body)> {
    let ask = |query| Body::Ask(Ask { query, consistency: Consistency::Default, wait: None, near: None });
    let health = HealthQuery { service: "web".into(), only_passing: true, ..HealthQuery::default() };
    let sign = ServiceCaRequest::SignGatewayLeaf {
        service: "edge".into(),
        hosts: vec!["shop.example".into()],
        public_key: [255].into(),
        private_key: LocalKey::default(),
    };
    let requests = [
        ("ask-ingress-health", ask(Query::IngressHealth(health.into()))),
        ("ask-gateway-services", ask(ConfigQuery::GatewayServices("edge".into()).into())),
        ("ask-upstreams", ask(ConfigQuery::Upstreams("web".into()).into())),
        ("ask-virtual-ips", ask(ConfigQuery::VirtualIps("web".into()).into())),
        ("sign-gateway-leaf", Body::ServiceCa(sign.into())),
    ];
    requests.map(|(name, body)| (name.to_owned(), body)).into()
}

#[test]
fn a_gateway_that_an_earlier_release_stored_has_its_links() {
    let body = r#"{"Services":[{"Name":"db"}]}"#.to_owned();
    let entry = quorate_state::ConfigEntry { kind: "terminating-gateway".into(), body, ..Default::default() };
    let mut bytes = Vec::new();
    encode_record(&Record::Config(entry.into()), 9, &mut bytes).unwrap();
    let Ok(Record::Config(read)) = decode_record(&bytes, 9) else { panic!("a config entry") };
    assert_eq!(read.links.services, ["db"]);
}
