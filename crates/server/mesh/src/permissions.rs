//! Who may read and write an entry.

use quorate_acl::{Access, Resource};

use crate::context::Need;
use crate::kinds::Kind;

/// The resources that guard reading and writing a kind. Everybody may read the kinds without one.
fn guards(kind: Kind) -> (Option<Resource>, Resource) {
    let both = |resource| (Some(resource), resource);
    match kind {
        Kind::ServiceDefaults | Kind::Router | Kind::Splitter | Kind::Resolver => both(Resource::Service),
        Kind::Intentions => both(Resource::Intention),
        Kind::ProxyDefaults | Kind::Mesh | Kind::SamenessGroup => (None, Resource::Mesh),
        Kind::IngressGateway | Kind::TerminatingGateway | Kind::ApiGateway => (Some(Resource::Service), Resource::Mesh),
        Kind::HttpRoute
        | Kind::TcpRoute
        | Kind::InlineCertificate
        | Kind::FileCertificate
        | Kind::JwtProvider
        | Kind::ExportedServices => both(Resource::Mesh),
        Kind::RequestLimit | Kind::RateLimit => both(Resource::Operator),
    }
}

/// What it takes to read an entry. A kind that only a later release knows is for operators.
pub fn read_need(kind: &str, name: &str) -> Option<Need> {
    let resource = Kind::parse(kind).map_or(Some(Resource::Operator), |kind| guards(kind).0)?;
    Some(Need::new(resource, Access::Read, name))
}

pub(crate) fn write_need(kind: Kind, name: &str) -> Need {
    Need::new(guards(kind).1, Access::Write, name)
}

/// What it takes to see an earlier version of an entry, which is what it takes to write it.
pub fn old_value_need(kind: &str, name: &str) -> Need {
    Need::new(Kind::parse(kind).map_or(Resource::Operator, |kind| guards(kind).1), Access::Write, name)
}
