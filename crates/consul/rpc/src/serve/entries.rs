//! The entries of the catalog, as calls and subscriptions return them.
//!
//! An agent compares its own entries with these, and registers again whatever differs. To Go, nil differs from an
//! empty list and 1 from 1.0, so each value has the form in which agents usually hold it.

use quorate_archive::structs::{Wire as _, node_fields};
use quorate_protocol::Instance;
use quorate_state::{Check, Node, Service};
use serde_json::{Value as Json, json};

pub(super) fn node(node: &Node, datacenter: &str) -> Json {
    let mut fields = node_fields(node, datacenter);
    fields["Meta"] = fields["NodeMeta"].take();
    fields
}

pub(super) fn service(service: &Service) -> Json {
    let mut fields = service.write();
    if service.tags.is_empty() {
        fields["Tags"].take();
    }
    let proxy = &mut fields["Proxy"];
    proxy.get_mut("Config").into_iter().for_each(to_floats);
    let upstreams = proxy.get_mut("Upstreams").and_then(Json::as_array_mut).into_iter().flatten();
    upstreams.filter_map(|upstream| upstream.get_mut("Config")).for_each(to_floats);
    fields
}

fn to_floats(settings: &mut Json) {
    match settings {
        Json::Number(number) => *settings = number.as_f64().into(),
        Json::Array(items) => items.iter_mut().for_each(to_floats),
        Json::Object(fields) => fields.values_mut().for_each(to_floats),
        Json::Null | Json::Bool(_) | Json::String(_) => {}
    }
}

pub(super) fn check(check: &Check) -> Json {
    let mut fields = check.write();
    if check.service_tags.is_empty() {
        fields["ServiceTags"].take();
    }
    fields
}

/// An instance with its node and its checks.
pub(super) fn instance(instance: &Instance, datacenter: &str) -> Json {
    Json::from_iter([
        ("Node", node(&instance.node, datacenter)),
        ("Service", service(&instance.service)),
        ("Checks", instance.checks.iter().map(|it| check(it)).collect()),
    ])
}

/// A node and an instance in one struct. The indices are those of the instance, and its other fields have a prefix.
pub(super) fn flat_instance(node: &Node, instance: &Service, datacenter: &str) -> Json {
    let mut fields = node_fields(node, datacenter);
    fields["Node"] = instance.node.as_str().into();
    for (name, value) in service(instance).as_object_mut().into_iter().flatten() {
        match name.as_str() {
            "CreateIndex" | "ModifyIndex" => fields[name] = value.take(),
            "Service" => fields["ServiceName"] = value.take(),
            "Meta" if value.is_null() => fields["ServiceMeta"] = json!({}),
            _ => fields[format!("Service{name}")] = value.take(),
        }
    }
    fields
}
