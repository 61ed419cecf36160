# Where the grid runs. Each host has a part, which moves to a different host if that one dies.
version        = 1
snapshot_every = "1s"

place "/"       { host = "host-1" on_death = "restore" }
place "/unique" { host = "host-2" on_death = "restore" }
place "/price"  { host = "host-3" on_death = "restore" }
