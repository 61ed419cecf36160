# A native service. Its task is `connect proxy`, which finds the agent and its token in the variables that Nomad sets.

variable "program" {
  type = string
}

variable "application" {
  type = string
}

variable "upstream" {
  type = string
}

job "native" {
  group "native" {
    network {
      # Without an explicit mode, Nomad does not set CONSUL_HTTP_ADDR.
      mode = "host"
      port "tls" {}
    }

    service {
      name = "native"
      port = "tls"
      task = "proxy"

      connect {
        native = true
      }
    }

    task "proxy" {
      driver = "raw_exec"

      config {
        command = var.program
        args = [
          "connect", "proxy", "-service=native", "-listen=${NOMAD_ADDR_tls}",
          "-service-addr=${var.application}", "-upstream=native:${var.upstream}",
        ]
      }

      resources {
        cpu    = 50
        memory = 256
      }
    }
  }
}
