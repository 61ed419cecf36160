# Two groups in bridge mode, each with a sidecar. The page of `web` is whatever it fetches from `api`.

variable "envoy" {
  type = string
}

variable "python" {
  type = string
}

locals {
  # There is no Docker here, so the sidecars run a binary, with the arguments that Nomad gives the image.
  sidecar = ["-c", "$${NOMAD_SECRETS_DIR}/envoy_bootstrap.json", "--concurrency", "1", "--disable-hot-restart"]
  # The path of the socket to the agent starts here.
  allocation = "$${NOMAD_ALLOC_DIR}/.."
}

job "shop" {
  group "api" {
    network {
      mode = "bridge"
    }

    service {
      name = "api"
      port = "9001"

      connect {
        sidecar_service {}

        sidecar_task {
          driver = "raw_exec"
          config {
            command  = var.envoy
            args     = local.sidecar
            work_dir = local.allocation
          }
        }
      }
    }

    task "api" {
      driver = "raw_exec"

      config {
        command = var.python
        args    = ["-m", "http.server", "--bind", "127.0.0.1", "--directory", "local", "9001"]
      }

      template {
        destination = "local/name"
        data        = "\"api\""
      }
    }
  }

  group "web" {
    network {
      mode = "bridge"
      port "http" {
        static = 9002
        to     = 9002
      }
    }

    service {
      name = "web"
      port = "http"

      connect {
        sidecar_service {
          proxy {
            upstreams {
              destination_name = "api"
              local_bind_port  = 8080
            }
          }
        }

        sidecar_task {
          driver = "raw_exec"
          config {
            command  = var.envoy
            args     = local.sidecar
            work_dir = local.allocation
          }
        }
      }
    }

    task "web" {
      driver = "raw_exec"

      config {
        command = var.python
        args    = ["local/web.py"]
      }

      template {
        destination = "local/web.py"
        data        = <<-EOT
          import http.server, os, urllib.request

          class Page(http.server.BaseHTTPRequestHandler):
              def do_GET(self):
                  try:
                      page = urllib.request.urlopen(f"http://{os.environ['NOMAD_UPSTREAM_ADDR_api']}/name", timeout=5).read()
                  except OSError:
                      page = b'"refused"'
                  self.send_response(200)
                  self.end_headers()
                  self.wfile.write(page)

          http.server.ThreadingHTTPServer(("", 9002), Page).serve_forever()
        EOT
      }
    }
  }
}
