# Alerts for Prometheus. Each job whose name begins with "quorate" is one datacenter. See docs/operating/monitoring.md.
groups:
  - name: quorate
    rules:
      - alert: QuorateAgentDown
        expr: |
          up{job=~"quorate.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't be scraped"
          description: "Check the agent, and Prometheus's token and CA."

      # Starting from `up`, it also fires when all servers are gone.
      - alert: QuorateNoLeader
        expr: |
          count by (job) (up{job=~"quorate.*"})
          unless on (job) consul_server_isLeader{job=~"quorate.*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No server of {{ $labels.job }} reports that it leads"
          description: "Writes fail without a leader. Start the missing servers, or repair the network between them."

      - alert: QuorateServerUnhealthy
        expr: |
          consul_autopilot_healthy{job=~"quorate.*"} == 0
          and on (job, instance) consul_server_isLeader{job=~"quorate.*"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A server of {{ $labels.job }} has failed or lags behind"
          description: "Run `quorate operator autopilot health` to see which."

      - alert: QuorateNoFailureTolerance
        expr: |
          max by (job) (consul_autopilot_failure_tolerance{job=~"quorate.*"}) == 0
          and max by (job) (consul_consul_members_servers{job=~"quorate.*"}) > 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} can't afford to lose another server"
          description: "Restore or add a server before you restart any other."

      # A rolling restart alone can move the leader three times.
      - alert: QuorateFrequentElections
        expr: |
          max by (job) (increase(quorate_raft_leader_changes{job=~"quorate.*"}[15m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} keeps changing"
          description: "Look for a busy machine or a slow disk, or raise performance.raft_multiplier."

      - alert: QuorateDiskFull
        expr: |
          quorate_log_disk_full{job=~"quorate.*"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no room for its Raft log"
          description: "Free or add disk space. Never delete files in the data directory."

      # QuorateSlowDisk only sees syncs that have ended.
      - alert: QuorateServerStalled
        expr: |
          quorate_raft_stalled{job=~"quorate.*"} == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can't store or apply its Raft log"
          description: "Its disk probably hangs; its log says what it waits for. Repair the disk, or replace the server."

      - alert: QuorateSlowDisk
        expr: |
          rate(quorate_log_sync_sum{job=~"quorate.*"}[5m])
          / rate(quorate_log_sync_count{job=~"quorate.*"}[5m]) > 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Disk syncs on {{ $labels.instance }} take over 100 ms"
          description: "Writes wait for them, and slower ones cause elections. Use a faster disk."

      - alert: QuorateClientMemoryHigh
        expr: |
          quorate_clients_held_bytes{job=~"quorate.*"} > 400 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} holds over 400 MiB for its clients"
          description: "Near 512 MiB, requests get 429. Look for clients that don't read their answers."

      - alert: QuorateFileDescriptorsLow
        expr: |
          process_open_fds{job=~"quorate.*"} / process_max_fds{job=~"quorate.*"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses over 80% of its file descriptors"
          description: "Raise the limit, or find the client that leaks connections."

      # The certificates that a cluster issues to its nodes last 72 hours.
      - alert: QuorateCertificateExpiring
        expr: |
          quorate_certificate_expiry_seconds{job=~"quorate.*", certificate!="issued"} < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate {{ $labels.certificate }} of {{ $labels.instance }} has less than 14 days left"
          description: "Renew it. The agent's log names it, and says how."

      - alert: QuorateCertificateNearlyExpired
        expr: |
          quorate_certificate_expiry_seconds{job=~"quorate.*"} < 12 * 3600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The certificate {{ $labels.certificate }} of {{ $labels.instance }} has less than 12 hours left"
          description: "Renew it. If the servers issue it, the agent's log says why that fails."

      - alert: QuorateReloadRefused
        expr: |
          quorate_config_last_reload_refused{job=~"quorate.*"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has refused its new configuration"
          description: "It runs with the old one, and may not start again. Fix what its log names, and run `quorate reload`."

      # The gauge may drop for a moment while the snapshot agents change leaders.
      - alert: QuorateBackupsFailing
        expr: |
          max by (job) (avg_over_time(quorate_backups_failing{job=~"quorate.*"}[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The snapshot agents of {{ $labels.job }} save no snapshots"
          description: "Check that one runs. Its log and its check say which destination fails."

      - alert: QuorateMembersFlapping
        expr: |
          max by (job) (increase(consul_serf_member_flap{job=~"quorate.*"}[15m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Members of {{ $labels.job }} keep failing and returning"
          description: "Look for overloaded machines, and check that port 8301 is open for UDP and TCP."

      - alert: QuorateDatacenterUnreachable
        expr: |
          quorate_federation_link_up{job=~"quorate.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't reach {{ $labels.datacenter }}"
          description: "Run `quorate operator datacenters` for the reason."

      - alert: QuorateReplicationLagging
        expr: |
          quorate_federation_replication_lag_seconds{job=~"quorate.*"} > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A copy of {{ $labels.kind }} in {{ $labels.job }} is over a minute behind"
          description: "Run `quorate operator datacenters` for the reason."

      # A former leader keeps its last value.
      - alert: QuorateDatabaseNotWritable
        expr: |
          quorate_failover_clusters_without_writes{job=~"quorate.*"} > 0
          and on (job, instance) consul_server_isLeader{job=~"quorate.*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A database cluster that {{ $labels.job }} watches takes no writes"
          description: "The web UI and the leader's log say why."

      - alert: QuorateDatabaseWouldNotFailOver
        expr: |
          quorate_failover_clusters_without_failover{job=~"quorate.*"} > 0
          and on (job, instance) consul_server_isLeader{job=~"quorate.*"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A database cluster that {{ $labels.job }} watches would not fail over"
          description: "quorate failover check says why."

      - alert: QuorateDatabaseUnfenced
        expr: |
          quorate_failover_unfenced{job=~"quorate.*"} > 0
          and on (job, instance) consul_server_isLeader{job=~"quorate.*"} == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "A former primary or a replica that {{ $labels.job }} watches may be taking writes"
          description: "quorate failover check names it, and the remedy."

      - alert: QuorateDatabaseNotRecovered
        expr: |
          quorate_failover_unrecovered{job=~"quorate.*"} > 0
          and on (job, instance) consul_server_isLeader{job=~"quorate.*"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A database recovery in {{ $labels.job }} is due, but blocked or turned off"
          description: "quorate failover replication-analysis says why."

      - alert: QuorateDatabaseTransactionsLost
        expr: |
          increase(quorate_failover_transactions_lost{job=~"quorate.*"}[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A new primary lacks transactions of the old one, says {{ $labels.instance }}"
          description: "They are on the old primary. quorate failover rebuild saves them before it replaces its data."

      - alert: QuorateDatabaseHookFailed
        expr: |
          increase(quorate_failover_hooks_failed{job=~"quorate.*"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A failover hook failed on {{ $labels.instance }}"
          description: "A proxy may still point at the old primary. The steps of the recovery have the output of the hook."

      - alert: QuorateDatabaseRebuildFailed
        expr: |
          increase(quorate_failover_rebuilds_failed{job=~"quorate.*"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The rebuild of a database server failed on {{ $labels.instance }}"
          description: "The log names the server, and quorate failover rebuild-status gives the reason."

      - alert: QuorateDatabaseRecoveryFailed
        expr: |
          increase(quorate_failover_recoveries_failed{job=~"quorate.*"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A database recovery or takeover failed on {{ $labels.instance }}"
          description: "That server's log has the step that failed."

      - alert: QuorateAuditEventsLost
        expr: |
          increase(quorate_audit_events_lost{job=~"quorate.*"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has lost audit events"
          description: "Its log names the file that is too slow or can't be written."

      - alert: QuorateRequestPanicked
        expr: |
          increase(quorate_requests_panicked{job=~"quorate.*"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A request hit a bug on {{ $labels.instance }}"
          description: "Only that request failed. Please report the log line that says \"a request panicked\"."

      - alert: QuorateRequestsLimited
        expr: |
          rate(consul_rpc_rate_limit_exceeded{job=~"quorate.*", mode="enforcing"}[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses requests over its {{ $labels.limit_type }} limit"
          description: "Find the busy client, or raise limits.request_limits."
