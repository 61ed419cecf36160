//! The connections of a gRPC program, which has no proxy.

use std::net::IpAddr;

use quorate_mesh::grpc::Translation;
use quorate_mesh::model::{Chain, ServiceDefaults};
use quorate_mesh::{ConfigQuery, location};
use quorate_protocol::{Consistency, Instance, Query, Refusal, calls};
use quorate_state::Reach;

use super::{Explanation, services};
use crate::reply::Refused;

impl Explanation<'_> {
    /// Without one, only gRPC programs follow config entries. Any other failure is left to the queries that follow.
    pub(super) async fn has_mesh(&self) -> bool {
        let (roots, _) = calls::read(Query::ServiceRoots, Consistency::Default).split();
        !self.call.serve_in("", roots).await.reply().await.is_err_and(|refusal| refusal == Refusal::ConnectDisabled)
    }

    pub(super) async fn program(&mut self, destination: &str) -> Result<(), Refused> {
        let source = self.source;
        self.note(format!("A gRPC program of {source:?} calls the instances directly. Intentions don't apply."));
        let chain = Chain::from_answer(&self.config(ConfigQuery::chain_without_mesh(destination)).await?);
        self.targets(Reach::Direct, &chain).await;
        self.gaps(&chain).await.into_iter().for_each(|gap| self.problem(gap));
        Ok(())
    }

    /// The settings on the way that do less for a program than they say.
    pub(super) async fn gaps(&mut self, chain: &Chain) -> Vec<String> {
        let mut translation = Translation::new(chain, &self.defaults(self.source).await);
        for service in services(chain) {
            translation.add_called(&self.defaults(service).await);
        }
        translation.gaps.sentences()
    }

    async fn defaults(&mut self, service: &str) -> ServiceDefaults {
        let query = ConfigQuery::ProxyDefaults { service: service.into(), upstreams: Vec::new() };
        match self.config(query).await {
            Ok(answer) => ServiceDefaults::from_api(&answer["Service"]),
            Err(refused) => {
                self.note(format!("The defaults of {service:?}: {}", refused.text));
                ServiceDefaults::default()
            }
        }
    }

    /// A program gets only instances with an IP address and a port.
    pub(super) fn drop_unaddressable(&mut self, target: &str, instances: &mut Vec<Instance>, is_remote: bool) {
        let all = instances.len();
        instances.retain(|it| {
            location(&it.node, &it.service, is_remote).is_some_and(|(host, _)| host.parse::<IpAddr>().is_ok())
        });
        if instances.len() < all {
            self.problem(format!(
                "{target}: {} instances have no IP address or no port, and get no calls.",
                all - instances.len()
            ));
        }
    }
}
