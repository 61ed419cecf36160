// A client agent with a sidecar and a native service.
data_dir = "/opt/consul"
enable_central_service_config = true
ports { sidecar_min_port = 22000 sidecar_max_port = 22099 }

services {
  name = "web"
  port = 8080
  connect {
    sidecar_service {
      check { id = "proxy" ttl = "30s" }
      proxy {
        config { handshake_timeout_ms = 1000 }
        upstreams { destination_name = "db" local_bind_port = 5432 }
        upstreams { destination_name = "near" destination_type = "prepared_query" local_bind_port = 6379 }
      }
    }
  }
}

services {
  name = "db"
  port = 5433
  connect { native = true }
}
