# A subsystem without a place of its own has that of the one around it.
version = 1

place "/" { host = "a" on_death = "wait" }
