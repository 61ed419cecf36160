//! `provider=k8s`: the running pods that selectors match.

mod kubeconfig;
mod plugin;
mod server;

use std::path::PathBuf;

use serde_json::Value;

use self::server::Server;
use super::options::Options;
use super::pages::Pages;
use super::{Machine, Provider};
use crate::call::{Pending, escaped, form};
use crate::error::Error;
use crate::json::{list, text};
use crate::local::Environment;

/// The annotation with the name or number of the port to join.
const PORT_ANNOTATION: &str = "consul.hashicorp.com/auto-join-port";
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

pub(super) struct Kubernetes {
    kubeconfig: Option<PathBuf>,
    service_account: PathBuf,
    namespace: String,
    labels: String,
    fields: String,
    uses_host_network: bool,
}

impl Kubernetes {
    pub(super) fn new(options: &mut Options) -> Result<Self, String> {
        Ok(Self {
            kubeconfig: options.text("kubeconfig").map(PathBuf::from),
            service_account: options.text("service_account_dir").as_deref().unwrap_or(SERVICE_ACCOUNT).into(),
            namespace: options.text("namespace").unwrap_or_else(|| "default".to_owned()),
            labels: options.text("label_selector").unwrap_or_default(),
            fields: options.text("field_selector").unwrap_or_default(),
            uses_host_network: match options.text("host_network").unwrap_or_default().to_ascii_lowercase().as_str() {
                "true" | "t" | "1" => true,
                "false" | "f" | "0" | "" => false,
                _ => return Err("host_network must be true or false".to_owned()),
            },
        })
    }

    async fn pods(&self, environment: &Environment) -> Result<Vec<Machine>, Error> {
        let server = match kubeconfig::server(self.kubeconfig.clone(), environment).await? {
            Some(server) => server,
            None => Server::of_pod(&self.service_account, environment).await?,
        };
        let mut pages = Pages::new();
        while let Some(token) = pages.token() {
            let query = form(&[
                ("limit", "250"),
                ("labelSelector", &self.labels),
                ("fieldSelector", &self.fields),
                ("continue", &token),
            ]);
            let page = server.get(&format!("/api/v1/namespaces/{}/pods?{query}", escaped(&self.namespace))).await?;
            let running = list(&page["items"]).iter().filter(|pod| pod["status"]["phase"] == "Running");
            let found = running.filter_map(|pod| Some((self.machine(pod)?, is_ready(pod))));
            pages.add(found, text(&page["metadata"]["continue"]))?;
        }
        // New servers may get ready only after they have found each other.
        let is_any_ready = pages.items.iter().any(|(_, is_ready)| *is_ready);
        Ok(pages.items.into_iter().filter(|(_, is_ready)| *is_ready == is_any_ready).map(|(it, _)| it).collect())
    }

    /// Where to join a pod, unless it lacks the address or the annotated port.
    fn machine(&self, pod: &Value) -> Option<Machine> {
        let (ip, number) = if self.uses_host_network { ("hostIP", "hostPort") } else { ("podIP", "containerPort") };
        let machine = Machine::at(text(&pod["status"][ip])?)?;
        let Some(name) = text(&pod["metadata"]["annotations"][PORT_ANNOTATION]) else { return Some(machine) };
        let ports = list(&pod["spec"]["containers"]).iter().flat_map(|container| list(&container["ports"]));
        let named = ports.filter(|port| port["name"] == name).find_map(|port| port[number].as_u64());
        let port = u16::try_from(named.or(name.parse().ok())?).ok()?;
        (port > 0).then_some(Machine { port: Some(port), ..machine })
    }
}

impl Provider for Kubernetes {
    fn machines<'a>(&'a self, environment: &'a Environment) -> Pending<'a, Vec<Machine>> {
        Box::pin(self.pods(environment))
    }
}

fn is_ready(pod: &Value) -> bool {
    list(&pod["status"]["conditions"]).iter().all(|it| it["type"] != "Ready" || it["status"] == "True")
}
