//! What stands in front of a service, in its sidecar or in a terminating gateway: mutual TLS and the intentions.

use quorate_mesh::Tree as _;
use quorate_mesh::model::{Extension, Mesh};
use serde_json::{Value, json};

use super::intentions::{self, Layer, Unreadable};
use super::listeners::{CONNECTION_LIMIT, HANDSHAKE_TIMEOUT, HTTP_MANAGER};
use super::{Planner, Proxy};
use crate::resources::Version;

pub(super) struct Guard<'a> {
    proxy: &'a Proxy<'a>,
    service: &'a str,
    /// Tells its filters from those of a gateway's other services.
    suffix: String,
    /// A digest of who may connect, or why that is not known. Then a chain waits for filters that don't come.
    pub(super) callers: Result<Version, Unreadable>,
}

impl<'a> Guard<'a> {
    /// Adds the filters of a service. `extensions` are those that apply to it.
    pub(super) fn plan(
        planner: &mut Planner<'_>,
        proxy: &'a Proxy<'a>,
        service: &'a str,
        extensions: &[Extension],
    ) -> Self {
        let suffix = if service == proxy.service { String::new() } else { format!(".{service}") };
        let callers = intentions::plan(planner, service, extensions, &suffix);
        Self { proxy, service, suffix, callers }
    }

    /// Puts it in front of a filter chain, also one that a user has written.
    pub(super) fn protect(&self, chain: &mut Value) {
        chain.set("transport_socket", self.proxy.tls.server(self.service));
        chain.fill("transport_socket_connect_timeout", HANDSHAKE_TIMEOUT.into());
        // Any other filter might pass a connection on before its requests are looked at.
        let mut filters = chain.items_mut("filters").iter_mut().filter(|it| !is_a(it, CONNECTION_LIMIT));
        if let Some(first) = filters.next().filter(|it| is_a(it, HTTP_MANAGER)) {
            let manager = &mut first["typed_config"];
            normalize(manager, self.proxy.mesh);
            prepend(manager, "http_filters", Layer::Requests.reference(&self.suffix));
            // An upgrade with filters of its own would skip the others.
            for upgrade in manager.items_mut("upgrade_configs").iter_mut().filter(|it| it.has("filters")) {
                prepend(upgrade, "filters", Layer::Requests.reference(&self.suffix));
            }
        } else {
            prepend(chain, "filters", Layer::Connections.reference(&self.suffix));
            // Connections are checked only when they open. When this changes, Envoy drains the open ones.
            let callers = self.callers.as_ref().unwrap_or(&Version::UNKNOWN);
            chain["metadata"]["filter_metadata"]["quorate"] = json!({"callers": callers.to_string()});
        }
    }
}

fn is_a(filter: &Value, message: &str) -> bool {
    let name = filter["typed_config"].text("@type").rsplit('/').next().unwrap_or_default();
    name.strip_prefix("envoy.extensions.") == Some(message)
}

fn prepend(message: &mut Value, list: &str, first: Value) {
    let items = Value::from_iter([first].iter().chain(message.items(list)).cloned());
    message.set(list, items);
}

/// Has requests normalised before anything looks at them, as the entry `mesh` says.
pub(super) fn normalize(manager: &mut Value, mesh: &Mesh) {
    let rules = mesh.http.as_ref().and_then(|http| http.incoming.as_ref()?.normalization.clone()).unwrap_or_default();
    manager.set("normalize_path", (!rules.disable_path_normalization).into());
    manager.fill("merge_slashes", rules.merge_slashes.into());
    manager.fill("path_with_escaped_slashes_action", rules.escaped_slashes.map(|action| action.word()).into());
    if let Some(action) = rules.underscores {
        manager["common_http_protocol_options"]["headers_with_underscores_action"] = action.word().into();
    }
}
