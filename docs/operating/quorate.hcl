# A single server: /etc/quorate/quorate.hcl
# `quorate validate /etc/quorate` checks the files in this directory, `systemctl reload quorate` applies them.

server           = true
bootstrap_expect = 1
data_dir         = "/var/lib/quorate"

# The address that other machines know this one by. Without it a private address of this machine is taken.
# bind_addr = "10.0.0.5"

# Who may ask, over HTTP and DNS: only this machine. There is no access control yet, so open this to trusted networks only.
client_addr = "127.0.0.1"

# Services of this machine, with their checks, can stand here or in files of their own.
# service {
#   name = "web"
#   port = 80
#   check {
#     http     = "http://localhost/health"
#     interval = "10s"
#   }
# }
