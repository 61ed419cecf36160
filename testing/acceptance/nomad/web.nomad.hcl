# Two web servers. Each serves a page that a template fills with a key and with the number of healthy instances.

variable "release" {
  type = string
}

variable "python" {
  type = string
}

job "web" {
  update {
    max_parallel     = 1
    min_healthy_time = "1s"
    health_check     = "checks"
  }

  group "web" {
    count = 2

    network {
      port "http" {}
    }

    service {
      name = "web"
      port = "http"
      tags = [var.release]

      check {
        type     = "http"
        path     = "/page"
        interval = "1s"
        timeout  = "10s"
      }
    }

    task "server" {
      driver = "raw_exec"

      # Nomad logs in with the task's own identity, and gives the token to the template.
      consul {}

      env {
        RELEASE = var.release
      }

      config {
        command = var.python
        args    = ["-m", "http.server", "--bind", "127.0.0.1", "--directory", "local", "${NOMAD_PORT_http}"]
      }

      template {
        destination = "local/page"
        change_mode = "noop"
        data        = "{{ env \"RELEASE\" }} {{ key \"web/greeting\" }} {{ len (service \"web\") }}"
      }

      resources {
        cpu    = 50
        memory = 64
      }
    }
  }
}
