//! Virtual IPs. Consul stores each as its offset in their network, written as an address.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use quorate_base::msgpack::Value;
use quorate_state::{Record, VIRTUAL_NETWORK, VirtualIp};
use serde_json::{Value as Json, json};

use crate::json::{field, given, put, put_struct};
use crate::kind::Kind;
use crate::wire::Wire;

/// The marks without which Consul gives out no virtual IPs, until its leader has checked all servers.
const MARKS: [&str; 2] = ["virtual-ips", "virtual-ips-term-gateway"];

pub(super) fn read(entry: &Value<'_>) -> Option<Record> {
    let service = field(entry, "Service");
    // Before Consul 1.13, the name had no peer around it.
    let service = field(given(service, "ServiceName").unwrap_or(service), "Name").text();
    let address = Ipv4Addr::from_bits(VIRTUAL_NETWORK.to_bits().checked_add(offset(entry)?)?).into();
    let manual = field(entry, "ManualIPs").items().iter().filter_map(|it| it.text().parse().ok()).collect();
    Some(Record::VirtualIp(Arc::new(VirtualIp { service, address, manual, stamp: Wire::read(entry) })))
}

/// Consul's other free addresses were released, and are not used again here.
pub(super) fn read_counter(entry: &Value<'_>) -> Option<Record> {
    offset(entry).filter(|_| field(entry, "IsCounter").is_true()).map(Record::LastVirtualIp)
}

/// Go has an IPv4 address in 4 bytes, or at the end of 16. Its MessagePack may also write it as text.
fn offset(entry: &Value<'_>) -> Option<u32> {
    let address = field(entry, "IP");
    let from_bytes = || address.bytes().last_chunk().map(|bytes| Ipv4Addr::from(*bytes));
    address.text().parse().ok().or_else(from_bytes).map(Ipv4Addr::to_bits)
}

pub(super) fn write(out: &mut Vec<u8>, entry: &VirtualIp) {
    let IpAddr::V4(address) = entry.address else { return };
    let mut fields = json!({
        "Service": {"ServiceName": {"Name": entry.service}, "Peer": ""},
        "CreateIndex": entry.stamp.created,
        "ModifyIndex": entry.stamp.modified,
    });
    if !entry.manual.is_empty() {
        fields["ManualIPs"] = entry.manual.iter().map(ToString::to_string).collect();
    }
    put_with_offset(out, Kind::VIRTUAL_IP, &fields, address.to_bits().wrapping_sub(VIRTUAL_NETWORK.to_bits()));
}

pub(super) fn write_counter(out: &mut Vec<u8>, offset: u32) {
    put_with_offset(out, Kind::FREE_VIRTUAL_IP, &json!({"IsCounter": true}), offset);
    for key in MARKS {
        out.push(Kind::SYSTEM_METADATA.number());
        put(out, &json!({"Key": key, "Value": "true"}));
    }
}

fn put_with_offset(out: &mut Vec<u8>, kind: Kind, fields: &Json, offset: u32) {
    out.push(kind.number());
    put_struct(out, fields, &[("IP", Ipv4Addr::from_bits(offset).to_ipv6_mapped().octets().to_vec())]);
}
