# A single server: /etc/quorate/quorate.hcl
# `quorate validate /etc/quorate` checks the files in this directory, `systemctl reload quorate` applies them.

server           = true
bootstrap_expect = 1
data_dir         = "/var/lib/quorate"

# No other machine can reach this server. `quorate cluster init` makes it the first of a secure cluster, and
# `quorate cluster join` joins one.

# Where HTTP and DNS listen: only on this machine.
client_addr = "127.0.0.1"

# Services of this machine, with their checks, can go here or in files of their own.
# service {
#   name = "web"
#   port = 80
#   check {
#     http     = "http://localhost/health"
#     interval = "10s"
#   }
# }
