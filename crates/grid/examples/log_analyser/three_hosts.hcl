version = 2

place "/"      { host = "a" on_death = "wait" }
place "/parse" { host = "b" on_death = "move" }
place "/count" { host = "c" on_death = "wait" }
