# The servers' configuration. All secrets follow from the one in the Secret.

server         = true
retry_join     = ["quorate-servers"]
retry_interval = "5s"
init {
  node    = "quorate-0"
  servers = 3
}

# Other pods get HTTPS on port 8501. Plain HTTP is only for `kubectl exec` and `kubectl port-forward`.
client_addr = "0.0.0.0"
auto_encrypt { dns_san = ["quorate.quorate.svc", "quorate-servers.quorate.svc"] }
ui_config { enabled = true }
