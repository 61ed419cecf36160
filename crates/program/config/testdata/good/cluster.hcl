# One of three servers that form a cluster, whichever of them starts first.
datacenter       = "east-aws"
data_dir         = "/opt/consul"
server           = true
bootstrap_expect = 3
retry_join       = ["consul-1.example.com", "10.0.0.12:8301", "[2001:db8::13]:8301"]
retry_interval   = "5s"
rejoin_after_leave = true

bind_addr              = "127.0.0.1"
serf_lan               = "127.0.0.1"
serf_lan_allowed_cidrs = ["10.0.0.0/8", "127.0.0.0/8"]
encrypt                = "pUqJrVyVRj5jsiYEkM/tFQ=="
encrypt_verify_incoming = false
reconnect_timeout      = "24h"

gossip_lan {
  gossip_interval = "100ms" gossip_nodes = 4 probe_interval = "500ms" probe_timeout = "200ms" suspicion_mult = 5
}

autopilot {
  cleanup_dead_servers = true last_contact_threshold = "500ms" max_trailing_logs = 500 min_quorum = 3
  server_stabilization_time = "5s"
}

limits {
  rpc_handshake_timeout = "2s" rpc_client_timeout = "30s" rpc_max_conns_per_client = 50
}

performance { raft_multiplier = 1 rpc_hold_timeout = "10s" }
