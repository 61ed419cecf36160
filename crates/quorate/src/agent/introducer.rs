//! A server's side of `auto_config`: which intro tokens admit which nodes.

use std::sync::Arc;

use quorate_auth::{Identity, Method, SystemWeb, Web, fill_in};
use quorate_base::Host;
use quorate_node::{Introducer, Newcomer};
use quorate_protocol::{BoxFuture, Refusal};
use quorate_state::Secret;

use quorate_config::introduced;
use quorate_config::settings::IntroductionSettings;

/// Admits the holders of JWTs, by the rules in this server's configuration.
pub(super) struct JwtIntroducer {
    host: Host,
    method: Method,
    settings: Arc<IntroductionSettings>,
}

impl JwtIntroducer {
    /// Checks the settings. Nothing is fetched.
    pub(super) fn new(settings: &IntroductionSettings, host: &Host) -> anyhow::Result<Self> {
        let wrong = |problem| anyhow::anyhow!("auto_config.authorization.static: {problem}");
        let web: Arc<dyn Web> = Arc::new(SystemWeb);
        let method = Method::new("jwt", &settings.method, host, &web).map_err(|error| wrong(error.to_string()))?;
        for assertion in &settings.assertions {
            holds(assertion, "node", &method.blank_identity()).map_err(wrong)?;
        }
        Ok(Self { host: host.clone(), method, settings: Arc::new(settings.clone()) })
    }
}

impl Introducer for JwtIntroducer {
    fn admit<'a>(&'a self, node: &'a str, intro_token: &'a Secret) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            let verified = self.method.verify(&intro_token.exposed).await;
            let identity = verified.map_err(|error| Refusal::denied(format!("Failed JWT authorization: {error}")))?;
            let settings = self.settings.clone();
            let node = node.to_owned();
            let check = move || {
                settings.assertions.iter().try_for_each(|assertion| match holds(assertion, &node, &identity)? {
                    true => Ok(()),
                    false => Err("Failed JWT claim assertion".to_owned()),
                })
            };
            let checked = self.host.offload(check).await.ok_or_else(|| Refusal::denied("this server is stopping"))?;
            checked.map_err(Refusal::denied)
        })
    }

    fn configuration(&self, newcomer: &Newcomer) -> Secret {
        introduced::text(&self.settings.shared, newcomer)
    }
}

/// Whether a claim assertion holds for a node. There are no segments and no partitions.
fn holds(assertion: &str, node: &str, identity: &Identity) -> Result<bool, String> {
    let variables = [("node", node), ("segment", ""), ("partition", "default")];
    let value_of =
        |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
    let selector = fill_in(assertion, value_of);
    selector.and_then(|it| identity.matches(&it)).map_err(|problem| format!("claim assertion {assertion:?}: {problem}"))
}
