//! The layout of requests.

use super::plain::NEVER_SENT;
use crate::PoolRequest;
use crate::caller::Caller;
use crate::certificates::{Applicant, CertificateNames, LocalKey};
use crate::codec::wire::{Malformed, Reader, Wire, Writer, put_bytes, wire_enum, wire_field, wire_struct};
use crate::events::Event;
use crate::execute::Execute;
use crate::freshness::Consistency;
use crate::request::{AclRequest, Ask, AskEvents, Govern, Login, LoginStep, Proposal, Request, StatusFreshness, Wait};
use crate::txn::Txn;

wire_struct!(Request { datacenter, caller, client, body });
wire_struct!(Login { method, meta, step });
wire_enum!(LoginStep {
    1 = Bearer(token),
    2 = StartOidc { redirect_uri, client_nonce },
    3 = FinishOidc { state, code, client_nonce },
});
wire_enum!(AclRequest {
    1 = Bootstrap(secret),
    2 = CreateToken(token, ttl_ns),
    3 = CloneToken(accessor, description),
    4 = Write(entry),
    5 = Delete(id),
});
wire_struct!(Execute { name, near, agent, address, limit, only_mesh });
wire_enum!(Govern { 1 = Remove(id), 2 = TransferLeadership(id) });
wire_struct!(Applicant { names, public_key, private_key });
wire_struct!(CertificateNames { node, dns_names, ip_addresses });
wire_struct!(Proposal { operation, term });
wire_struct!(Wait { seen, at_most });
wire_struct!(AskEvents { name, wait });
wire_enum!(StatusFreshness { 1 = Local, 2 = After(consistency) });
wire_enum!(Consistency { 1 = Default, 2 = Consistent, 3 = Stale(age_max) });
wire_struct!(Txn { operations, places, incomplete, unknown_verbs, writes, consistency });

// Here and in `Caller`, the formats before the baseline are only read.
wire_struct!(Ask { query, consistency, wait } hint near since 3);

/// It takes no bytes: a private key never leaves its machine.
impl Wire for LocalKey {
    fn put(&self, _: &mut Writer<'_>) {}

    fn take(_: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self::default())
    }
}

impl Wire for Event {
    fn put(&self, out: &mut Writer<'_>) {
        let Self { id, name, payload, node_filter, service_filter, tag_filter, lamport_time } = self;
        id.put(out);
        put_bytes(payload, out);
        [name, node_filter, service_filter, tag_filter].into_iter().for_each(|text| text.put(out));
        lamport_time.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let id = Wire::take(from)?;
        let payload = Box::<[u8]>::take(from)?.into_vec();
        let name = Wire::take(from)?;
        let node_filter = Wire::take(from)?;
        let service_filter = Wire::take(from)?;
        let tag_filter = Wire::take(from)?;
        Ok(Self { id, name, payload, node_filter, service_filter, tag_filter, lamport_time: Wire::take(from)? })
    }
}

impl Wire for PoolRequest {
    fn put(&self, out: &mut Writer<'_>) {
        out.push(NEVER_SENT);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Err(Malformed::Tag(from.byte()?))
    }
}

/// Stands in the place of the flag for a node itself.
const BORROWER: u8 = 2;

impl Wire for Caller {
    fn put(&self, out: &mut Writer<'_>) {
        self.token().unwrap_or("").to_owned().put(out);
        out.push(if self.is_borrower() { BORROWER } else { self.is_itself().into() });
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let secret = String::take(from)?;
        match if from.knows(5) { from.byte()? } else { 0 } {
            0 => Ok(Self::with_token(&secret)),
            1 => Ok(Self::itself()),
            BORROWER => Ok(Self::with_token(&secret).borrowed()),
            tag => Err(Malformed::Tag(tag)),
        }
    }
}
