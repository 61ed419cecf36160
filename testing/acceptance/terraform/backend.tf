# The state and its lock are in the cluster, too.

terraform {
  backend "consul" { path = "terraform/state" }
}
