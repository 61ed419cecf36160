//! The kinds of entries. Their tables have the fields of version 1.34 of the official client.

mod cluster;
mod gateways;
mod jwt;

use quorate_base::spelling::did_you_mean;

use crate::error::InvalidEntry;
use crate::model::{
    IngressGateway, Mesh, ProxyDefaults, Resolver, Router, ServiceDefaults, ServiceIntentions, Splitter,
    TerminatingGateway, View,
};
use crate::shape::Field;

/// The name of an entry that applies to everything.
pub(crate) const GLOBAL: &str = "global";

/// A kind of config entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// The protocol of a service, and defaults for its proxies.
    ServiceDefaults,
    /// Defaults for all proxies.
    ProxyDefaults,
    /// Routes HTTP requests.
    Router,
    /// Splits traffic by weight.
    Splitter,
    /// Subsets, redirects and failover.
    Resolver,
    /// Who may connect to a service.
    Intentions,
    /// An issuer of tokens that intentions can require.
    JwtProvider,
    /// A gateway into the mesh.
    IngressGateway,
    /// A gateway out of the mesh.
    TerminatingGateway,
    /// A gateway whose routes are entries of their own.
    ApiGateway,
    /// An API gateway's route for HTTP.
    HttpRoute,
    /// An API gateway's route for TCP.
    TcpRoute,
    /// An API gateway's certificate and key.
    InlineCertificate,
    /// The paths of an API gateway's certificate and key.
    FileCertificate,
    /// Settings that services can't override.
    Mesh,
    /// The services that peers can use.
    ExportedServices,
    /// Peers and partitions that run the same services.
    SamenessGroup,
    /// Limits on the requests from one address.
    RequestLimit,
    /// Limits on all requests.
    RateLimit,
}

/// In the order of the variants.
static KINDS: [(Kind, &str, &[Field]); 19] = [
    (Kind::ServiceDefaults, "service-defaults", ServiceDefaults::FIELDS),
    (Kind::ProxyDefaults, "proxy-defaults", ProxyDefaults::FIELDS),
    (Kind::Router, "service-router", Router::FIELDS),
    (Kind::Splitter, "service-splitter", Splitter::FIELDS),
    (Kind::Resolver, "service-resolver", Resolver::FIELDS),
    (Kind::Intentions, "service-intentions", ServiceIntentions::FIELDS),
    (Kind::JwtProvider, "jwt-provider", jwt::JWT_PROVIDER),
    (Kind::IngressGateway, "ingress-gateway", IngressGateway::FIELDS),
    (Kind::TerminatingGateway, "terminating-gateway", TerminatingGateway::FIELDS),
    (Kind::ApiGateway, "api-gateway", gateways::API_GATEWAY),
    (Kind::HttpRoute, "http-route", gateways::HTTP_ROUTE),
    (Kind::TcpRoute, "tcp-route", gateways::TCP_ROUTE),
    (Kind::InlineCertificate, "inline-certificate", gateways::CERTIFICATE),
    (Kind::FileCertificate, "file-system-certificate", gateways::CERTIFICATE),
    (Kind::Mesh, "mesh", Mesh::FIELDS),
    (Kind::ExportedServices, "exported-services", cluster::EXPORTED_SERVICES),
    (Kind::SamenessGroup, "sameness-group", cluster::SAMENESS_GROUP),
    (Kind::RequestLimit, "control-plane-request-limit", cluster::REQUEST_LIMIT),
    (Kind::RateLimit, "rate-limit", cluster::RATE_LIMIT),
];

impl Kind {
    /// The kinds that make up a discovery chain.
    pub(crate) const ROUTING: [Self; 3] = [Self::Router, Self::Splitter, Self::Resolver];

    pub fn all() -> impl Iterator<Item = Self> {
        KINDS.iter().map(|it| it.0)
    }

    /// The kind with this name in the API.
    pub fn parse(word: &str) -> Result<Self, InvalidEntry> {
        let unknown =
            || format!("invalid config entry kind: {word}{}", did_you_mean(word, Self::all().map(Self::word)));
        Self::all().find(|kind| kind.word() == word).ok_or_else(|| unknown().into())
    }

    /// Its name in the API.
    pub fn word(self) -> &'static str {
        KINDS[self as usize].1
    }

    pub(crate) fn fields(self) -> &'static [Field] {
        KINDS[self as usize].2
    }
}

/// The type of a whole entry.
pub(crate) trait OfKind: View + 'static {
    const KIND: Kind;
}

macro_rules! of_kind {
    ($($record:ident: $kind:ident),*) => {$(
        impl OfKind for $record {
            const KIND: Kind = Kind::$kind;
        }
    )*};
}

of_kind!(ServiceDefaults: ServiceDefaults, ProxyDefaults: ProxyDefaults, ServiceIntentions: Intentions);
of_kind!(Router: Router, Splitter: Splitter, Resolver: Resolver);
