# Each of the three Quorate servers. The script adds ports, and the first primary as `failover.seeds`.
server           = true
bootstrap_expect = 3

failover {
  recover_primaries = ["*"]
  aliases           = [{ pattern = ".", alias = "orders" }]
  database {
    user                 = "quorate"
    password             = "secret"
    replication_user     = "repl"
    replication_password = "other secret"
  }
  # There are no ACLs here. This lets you move replicas in the UI without a token.
  api { allow_anonymous_mutations = true }
}
