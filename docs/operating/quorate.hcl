# A single server: /etc/quorate/quorate.hcl
# `quorate validate /etc/quorate` checks the files in this directory, `systemctl reload quorate` applies them.

server           = true
bootstrap_expect = 1
data_dir         = "/var/lib/quorate"

# The address that other machines know this one by. By default, a private address of this machine.
# bind_addr = "10.0.0.5"

# Where HTTP and DNS listen: only on this machine. ACLs are off by default, so turn them on before you open this to others.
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
