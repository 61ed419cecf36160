# What a team manages in a closed cluster. `run` applies it, changes `level`, and destroys it.

terraform {
  required_providers {
    consul = { source = "registry.terraform.io/hashicorp/consul" }
  }
}

variable "level" { type = string }
variable "issuer" { type = string }

resource "consul_acl_policy" "site" {
  name        = "site"
  description = "May ${var.level} the site's keys"
  datacenters = ["dc1"]
  rules       = <<-RULES
    key_prefix "site/" { policy = "${var.level}" }
  RULES
}

resource "consul_acl_policy" "discovery" {
  name  = "discovery"
  rules = jsonencode({ node_prefix = { "" = { policy = "read" } }, service = { db = { policy = "read" } } })
}

resource "consul_acl_role" "site" {
  name     = "site"
  policies = [consul_acl_policy.site.id]
  service_identities { service_name = "web" }
  node_identities {
    node_name  = "host"
    datacenter = "dc1"
  }
}

resource "consul_acl_token" "deploy" {
  description = "May ${var.level}"
  roles       = [consul_acl_role.site.name]
  local       = true
}

resource "consul_acl_token" "dns" {
  policies = [consul_acl_policy.discovery.name]
}

resource "consul_acl_token_policy_attachment" "anonymous" {
  token_id = "00000000-0000-0000-0000-000000000002"
  policy   = consul_acl_policy.discovery.name
}

resource "consul_acl_auth_method" "sso" {
  name          = "sso"
  type          = "jwt"
  display_name  = "May ${var.level}"
  max_token_ttl = "1h"
  config_json   = jsonencode(jsondecode(var.issuer))
}

resource "consul_acl_binding_rule" "site" {
  auth_method = consul_acl_auth_method.sso.name
  selector    = "${var.level}rs in list.groups"
  bind_type   = "role"
  bind_name   = consul_acl_role.site.name
}

resource "consul_key_prefix" "site" {
  path_prefix = "site/"
  subkeys     = { level = var.level, "db/port" = "5432" }
}

resource "consul_node" "db" {
  name    = "db-1"
  address = "10.0.0.1"
}

resource "consul_service" "db" {
  name = "db"
  node = consul_node.db.name
  port = 5432
  tags = ["primary"]
}

resource "consul_prepared_query" "nearest" {
  name         = "nearest-"
  service      = "$${match(1)}"
  stored_token = data.consul_acl_token_secret_id.dns.secret_id
  near         = "_agent"
  tags         = ["primary", "!${var.level}"]
  template {
    type   = "name_prefix_match"
    regexp = "^nearest-(.*)$"
  }
  failover {
    nearest_n   = 2
    datacenters = ["dc2"]
  }
  dns { ttl = "10s" }
}

data "consul_acl_token_secret_id" "deploy" { accessor_id = consul_acl_token.deploy.id }
data "consul_acl_token_secret_id" "dns" { accessor_id = consul_acl_token.dns.id }
data "consul_acl_policy" "management" { name = "global-management" }

output "secret" {
  value     = data.consul_acl_token_secret_id.deploy.secret_id
  sensitive = true
}

output "management_policy" { value = data.consul_acl_policy.management.id }
