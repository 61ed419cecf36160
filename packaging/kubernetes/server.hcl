# The servers' configuration. The gossip key and the tokens are in the Secret.

server           = true
bootstrap_expect = 3
retry_join       = ["quorate-servers"]
retry_interval   = "5s"

client_addr = "0.0.0.0"
# Plain HTTP is only for `kubectl exec` and `kubectl port-forward`.
addresses { http = "127.0.0.1" }
ports { https = 8501 }
ui_config { enabled = true }

tls {
  defaults {
    ca_file         = "/consul/secrets/ca.crt"
    cert_file       = "/consul/secrets/tls.crt"
    key_file        = "/consul/secrets/tls.key"
    verify_outgoing = true
  }
  internal_rpc {
    verify_incoming        = true
    verify_server_hostname = true
  }
}
auto_encrypt { allow_tls = true }

acl {
  enabled        = true
  default_policy = "deny"
}
