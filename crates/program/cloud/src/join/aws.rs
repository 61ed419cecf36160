//! `provider=aws`: the running EC2 instances or ECS tasks with a tag.

use http::Method;
use serde_json::{Value, json};

use super::options::Options;
use super::pages::Pages;
use super::{Machine, Provider};
use crate::aws::{Access, Credentials, SharedConfig, is_region};
use crate::call::{Call, Pending, escaped, form};
use crate::client::Client;
use crate::error::Error;
use crate::json::{list, text};
use crate::local::Environment;

/// The most that one `DescribeTasks` takes.
const TASKS_PER_CALL: usize = 100;

pub(super) struct Aws {
    access: Access,
    endpoint: Option<String>,
    tag_key: String,
    tag_value: String,
    service: Service,
}

enum Service {
    /// With the path of the address in an instance's XML.
    Ec2(&'static str),
    Ecs {
        cluster: Option<String>,
        family: Option<String>,
    },
}

/// What the calls of one lookup share.
struct Session {
    url: String,
    region: String,
    credentials: Credentials,
    client: Client,
}

impl Aws {
    pub(super) fn new(options: &mut Options) -> Result<Self, String> {
        let access = Access {
            access_key_id: options.secret("access_key_id").map(|id| id.expose().to_owned()),
            secret_access_key: options.secret("secret_access_key"),
            session_token: options.secret("session_token"),
            role_arn: options.text("role_arn"),
            sts_endpoint: options.url("sts_endpoint")?,
            metadata_endpoint: options.url("metadata_endpoint")?,
            region: options.text("region"),
            ..Access::default()
        };
        let tag_key = options.text("tag_key").ok_or("provider=aws needs tag_key")?;
        let has_key = access.access_key_id.is_some();
        if has_key != access.secret_access_key.is_some() || access.session_token.is_some() && !has_key {
            return Err("an access key needs both access_key_id and secret_access_key".to_owned());
        }
        if !access.region.as_deref().is_none_or(is_region) {
            return Err("region must be a name like eu-west-1".to_owned());
        }
        let service = if options.choice("service", &["ec2", "ecs"]) == "ecs" {
            options.choice("addr_type", &["private_v4"]);
            Service::Ecs { cluster: options.text("ecs_cluster"), family: options.text("ecs_family") }
        } else {
            Service::Ec2(match options.choice("addr_type", &["private_v4", "public_v4", "public_v6"]) {
                "public_v4" => "ipAddress",
                "public_v6" => "networkInterfaceSet/item/ipv6AddressesSet/item/ipv6Address",
                _ => "privateIpAddress",
            })
        };
        let tag_value = options.text("tag_value").unwrap_or_default();
        Ok(Self { access, endpoint: options.url("endpoint")?, tag_key, tag_value, service })
    }

    async fn session(&self, environment: &Environment, service: &str) -> Result<Session, Error> {
        let shared = SharedConfig::load(environment).await;
        let region = self.access.nearest_region(&shared).await?;
        let credentials = self.access.credentials(&shared, &region).await?;
        let url = self.endpoint.clone().map_or_else(|| shared.endpoint(service, &region), Ok)? + "/";
        Ok(Session { url, region, credentials, client: shared.client().clone() })
    }

    async fn instances(&self, environment: &Environment, address: &str) -> Result<Vec<Machine>, Error> {
        let session = self.session(environment, "ec2").await?;
        let mut pages = Pages::new();
        while let Some(token) = pages.token() {
            let fields = form(&[
                ("Action", "DescribeInstances"),
                ("Version", "2016-11-15"),
                ("MaxResults", "500"),
                ("NextToken", &token),
                ("Filter.1.Name", "instance-state-name"),
                ("Filter.1.Value.1", "running"),
                ("Filter.2.Name", &format!("tag:{}", self.tag_key)),
            ]);
            // A tag's value is sent even if it is empty.
            let call =
                Call::post_form(&session.url, format!("{fields}&Filter.2.Value.1={}", escaped(&self.tag_value)))?;
            let page = session.signed(call, "ec2")?.xml().await?;
            if page.name != "DescribeInstancesResponse" {
                return Err(Error::new("the answer is not from EC2").about(&session.url));
            }
            let addresses = page.all(&format!("reservationSet/item/instancesSet/item/{address}"));
            pages.add(addresses.iter().filter_map(|ip| Machine::at(&ip.text)), page.text_of("nextToken"))?;
        }
        Ok(pages.items)
    }

    async fn tasks(
        &self,
        environment: &Environment,
        cluster: Option<&str>,
        family: Option<&str>,
    ) -> Result<Vec<Machine>, Error> {
        let session = self.session(environment, "ecs").await?;
        let clusters = match cluster {
            Some(cluster) => vec![cluster.to_owned()],
            None => session.ecs_list("ListClusters", json!({}), "clusterArns").await?,
        };
        let mut machines = Vec::new();
        for cluster in clusters {
            let mut filter = json!({ "cluster": cluster, "desiredStatus": "RUNNING" });
            if let Some(family) = family {
                filter["family"] = family.into();
            }
            for tasks in session.ecs_list("ListTasks", filter, "taskArns").await?.chunks(TASKS_PER_CALL) {
                let request = json!({ "cluster": cluster, "tasks": tasks, "include": ["TAGS"] });
                let described = session.ecs("DescribeTasks", &request).await?;
                machines.extend(list(&described["tasks"]).iter().filter_map(|task| self.machine_of_task(task)));
            }
        }
        Ok(machines)
    }

    fn machine_of_task(&self, task: &Value) -> Option<Machine> {
        let tag = list(&task["tags"]).iter().find(|tag| tag["key"] == self.tag_key)?;
        if text(&tag["value"]).unwrap_or_default() != self.tag_value || task["desiredStatus"] != "RUNNING" {
            return None;
        }
        let mut details = list(&task["attachments"]).iter().flat_map(|attachment| list(&attachment["details"]));
        Machine::at(text(&details.find(|detail| detail["name"] == "privateIPv4Address")?["value"])?)
    }
}

impl Provider for Aws {
    fn machines<'a>(&'a self, environment: &'a Environment) -> Pending<'a, Vec<Machine>> {
        match &self.service {
            Service::Ec2(address) => Box::pin(self.instances(environment, address)),
            Service::Ecs { cluster, family } => {
                Box::pin(self.tasks(environment, cluster.as_deref(), family.as_deref()))
            }
        }
    }
}

impl Session {
    fn signed(&self, call: Call, service: &str) -> Result<Call, Error> {
        self.credentials.signed(call.through(&self.client), &self.region, service)
    }

    async fn ecs(&self, action: &str, request: &Value) -> Result<Value, Error> {
        let call = Call::new(Method::POST, &self.url, request.to_string())?
            .header("content-type", "application/x-amz-json-1.1")?
            .header("x-amz-target", &format!("AmazonEC2ContainerServiceV20141113.{action}"))?;
        self.signed(call, "ecs")?.json().await.map_err(|error| error.about(action))
    }

    async fn ecs_list(&self, action: &str, mut request: Value, field: &str) -> Result<Vec<String>, Error> {
        let mut pages = Pages::new();
        while let Some(token) = pages.token() {
            if !token.is_empty() {
                request["nextToken"] = token.into();
            }
            let page = self.ecs(action, &request).await?;
            pages.add(list(&page[field]).iter().filter_map(text).map(str::to_owned), text(&page["nextToken"]))?;
        }
        Ok(pages.items)
    }
}
