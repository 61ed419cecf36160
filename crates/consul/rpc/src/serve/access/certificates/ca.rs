//! The CA's roots and its configuration.

use quorate_archive::structs::{field, put_root, read_ca_config};
use quorate_base::msgpack::Value;
use quorate_ca::{active_root, trust_domain};
use quorate_protocol::{Caller, Freshness, Query, Refusal, ServiceRoots, calls};
use quorate_state::{Index, ServiceRoot};
use serde_json::Value as Json;

use crate::access::config_fields;
use crate::fields::{Encode, Fields};
use crate::serve::context::{Context, Outcome, Output, query_meta};

/// The roots of a CA that exists.
pub(super) struct Roots {
    pub(super) all: Vec<ServiceRoot>,
    pub(super) active_id: String,
    pub(super) trust_domain: String,
    pub(super) index: Index,
    freshness: Freshness,
}

impl Roots {
    pub(super) async fn ask(context: &Context) -> Result<Self, Refusal> {
        // Roots are public, so not even an unknown token is refused.
        let answered = context.by(Caller::anonymous()).ask(Query::ServiceRoots).await?;
        let ServiceRoots { cluster_id, roots } = answered.content().service_roots()?;
        let active = active_root(roots).ok_or_else(|| refused(quorate_ca::Error::Uninitialized))?;
        Ok(Self {
            all: roots.clone(),
            active_id: active.id.clone(),
            trust_domain: trust_domain(cluster_id),
            index: answered.answer.index,
            freshness: answered.freshness,
        })
    }

    pub(super) fn fields(&self) -> Fields {
        query_meta(self.index, self.freshness, false)
            .with("ActiveRootID", &self.active_id)
            .with("TrustDomain", &self.trust_domain)
            .with("Roots", &self.all)
    }
}

impl Encode for ServiceRoot {
    fn encode(&self, out: &mut Vec<u8>) {
        put_root(out, self);
    }
}

pub(super) async fn roots(context: &Context) -> Outcome {
    Ok(Roots::ask(context).await?.fields().into())
}

pub(super) async fn configuration(context: &Context) -> Outcome {
    let config = context.send(calls::ca_configuration(context.consistency())).await?;
    Ok(config_fields(&config).into())
}

pub(super) async fn configure(context: &Context, sent: &Value<'_>) -> Outcome {
    if field(sent, "State").fields().next().is_some() {
        return Err(Refusal::Rejected("CA Provider State is read-only".to_owned()));
    }
    let mut config = read_ca_config(sent).ok_or_else(|| refused(quorate_ca::Error::Provider(String::new())))?;
    let settings = quorate_json::value(&config.settings.exposed).unwrap_or_default();
    let settings = settings.as_object().cloned().unwrap_or_default();
    config.settings.exposed = Json::from(quorate_ca::normalized(settings)).to_string();
    context.send(calls::configure_ca(config)).await?;
    tracing::info!(client = %context.address(), "the services' CA was configured through Consul");
    Ok(Output::of(Json::Null))
}

pub(super) fn refused(error: quorate_ca::Error) -> Refusal {
    Refusal::Rejected(error.to_string())
}
