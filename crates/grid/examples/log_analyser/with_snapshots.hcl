# For hosts that share a journal, as those in a Quorate cluster do. The death of one changes no output.
version        = 3
snapshot_every = "1s"

place "/"      { host = "a" on_death = "restore" }
place "/parse" { host = "c" on_death = "restore" }
place "/count" { host = "b" on_death = "restore" }
