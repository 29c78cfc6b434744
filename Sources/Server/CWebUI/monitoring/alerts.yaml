# Prometheus rules for Parley. Every node serves them at /alerts.yaml:
#
#   curl -o parley-alerts.yaml http://127.0.0.1:7071/alerts.yaml      # then add the file to rule_files
#
# They assume that the scrape job is named parley:
#
#   scrape_configs:
#     - job_name: parley
#       static_configs: [{targets: ["10.0.0.1:7071", "10.0.0.2:7071", "10.0.0.3:7071"]}]
#
# The alerts on subscribers also need a job with `metrics_path: /metrics/work`, under another name.
#
# critical: clients are affected, or will be within minutes. warning: handle it during working hours.
# Each alert says what is wrong (summary), what clients notice (impact), and the next step (action).
groups:
  - name: parley-cluster
    rules:
      - alert: ParleyNodeDown
        expr: up{job="parley"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not responded for 10 minutes."
          impact: Clients of this node fail over to another one. The cluster tolerates one failure fewer.
          action: Check the machine and the node's log, then restart the node. If its disk is lost, replace the node (parley serve --replace).
      - alert: ParleyNoQuorum
        expr: parley_voters_alive <= parley_voters / 2
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches only {{ $value }} voters, including itself, which is not a quorum."
          impact: Writes through this node fail, and it serves only stale reads.
          action: Compare GET /members on all nodes. Start those that are down, or repair the network between them. If a majority is permanently lost, see parley recover.
      - alert: ParleyNoLeader
        expr: parley_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has had no leader for a minute."
          impact: Writes through this node fail, and it serves only stale reads.
          action: "Check each node: curl $P/readyz?verbose. See /help/trouble."
      - alert: ParleyNamespaceUnhealthy
        expr: parley_namespace_replicas_unhealthy > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A namespace replica on {{ $labels.instance }} has no leader or does not work."
          impact: Requests to that namespace fail if its other replicas have no quorum.
          action: Run parley doctor, which names the namespace and the cause.
      - alert: ParleyNamespaceDegraded
        expr: parley_namespace_replicas_degraded > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A namespace on {{ $labels.instance }} lacks a replica, lags or keeps electing leaders."
          impact: It is slow, or one more failure may stop it.
          action: Run parley doctor, which names the namespace and the cause.
      - alert: ParleyNamespaceFull
        expr: parley_namespaces_full > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A namespace on {{ $labels.instance }} has reached its size limit."
          impact: That namespace rejects writes that add data.
          action: Run parley doctor, which names the namespace. Delete data in it, or raise its --max-bytes.
      - alert: ParleyPortUnavailable
        expr: parley_namespace_ports_unavailable > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "An etcd, Consul or DNS port of {{ $labels.instance }} can't serve its namespace."
          impact: Requests for that namespace fail on the port.
          action: Run parley doctor, which names the namespace and the cause.
      - alert: ParleyOutOfService
        expr: parley_out_of_service == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is out of service, because its data differs from the cluster's."
          impact: It rejects client requests, and may have returned wrong data before. It takes no backups.
          action: parley doctor gives the reason. Stop the node, move its data directory aside, and start it again.
      - alert: ParleyStateDiverged
        expr: parley_state_diverged == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The state of {{ $labels.instance }} differs from another replica's."
          impact: A replica in the minority is out of service. Without a majority, reads may differ from node to node.
          action: parley verify shows the digests, and parley doctor the next step.
      - alert: ParleyStateUnverified
        expr: parley_state_comparison_age_seconds > 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The state of {{ $labels.instance }} has not been compared with another replica's for an hour."
          impact: None yet, but a divergence would not be detected.
          action: parley verify shows whether the node is unreachable, behind or short of memory.
      - alert: ParleyNoTolerance
        expr: parley_fault_tolerance == 0 and parley_voters > 2
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sees only just enough healthy nodes for a quorum."
          impact: None yet. If one more node fails, writes will fail.
          action: GET /members names the node that is dead or lagging. Restore it, or replace it.
      - alert: ParleyMemberDead
        expr: parley_members{state="dead"} > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} considers {{ $value }} other nodes dead."
          impact: The cluster tolerates fewer failures.
          action: "GET /gossip lists them. If such a node is running, check UDP connectivity between the two nodes, on the HTTP port."
      - alert: ParleyLeaderChanges
        expr: increase(parley_raft_leader_changes_total[15m]) >= 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value | humanize }} leader changes in 15 minutes."
          impact: Writes pause briefly at each change.
          action: GET /raft/transitions shows the cause of each election. Common causes are slow disks, CPU starvation and an unreliable network.
      - alert: ParleyStaleNode
        expr: avg_over_time(parley_read_lag_seconds[5m]) > 0.2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} receives updates from the leader too rarely: its state is {{ $value | humanizeDuration }} old on average."
          impact: Stale reads from this node return old data, and an election may start.
          action: Check parley_peer_rtt_seconds and the load on both machines.

  - name: parley-writes
    rules:
      - alert: ParleySlowDisk
        expr: histogram_quantile(0.99, rate(parley_wal_fsync_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 WAL fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          impact: Writes are slow if this node is the leader, or if another node's disk is also slow.
          action: Check for other load on the disk (iostat -x 1). Put the data directory on a dedicated disk. A good disk syncs in under 10 ms.
      - alert: ParleyVerySlowDisk
        expr: histogram_quantile(0.99, rate(parley_wal_fsync_seconds_bucket[5m])) > 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The p99 WAL fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          impact: Writes take seconds if this node is the leader, or if another node's disk is also slow.
          action: If this node is the leader, transfer leadership (parley transfer). Then investigate the disk.
      - alert: ParleySlowCommits
        expr: histogram_quantile(0.99, rate(parley_raft_commit_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 commit latency on leader {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          impact: All writes are slow. Normal latency is under 25 ms.
          action: "Get a latency breakdown: curl -i -X PUT \"$P/kv/x?explain\" -d 1. Compare parley_wal_fsync_seconds across the nodes."
      - alert: ParleyCommitsSlower
        expr: |
          rate(parley_raft_commit_seconds_sum[5m]) / rate(parley_raft_commit_seconds_count[5m])
            > 1.5 * rate(parley_raft_commit_seconds_sum[1h]) / rate(parley_raft_commit_seconds_count[1h])
          and rate(parley_raft_commit_seconds_sum[5m]) / rate(parley_raft_commit_seconds_count[5m]) > 0.025
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The mean commit latency on leader {{ $labels.instance }} is {{ $value | humanizeDuration }}, more than 1.5 times the mean of the last hour."
          impact: All writes have become slower.
          action: Look for a recent change, such as more writes, other load on a disk, or a slower network.
      - alert: ParleyWritesUnanswered
        expr: sum by (job, instance) (rate(parley_http_requests_total{method=~"put|post|patch|delete",status=~"503|504"}[15m])) > 5
        labels: {severity: critical}
        annotations:
          summary: "On {{ $labels.instance }}, {{ $value | humanize }} writes per second were rejected or had an unknown outcome over the last 15 minutes."
          impact: Clients must retry writes. After a 504 they do not know whether the write was applied.
          action: The error code in the responses gives the cause (GET /problems). See /help/trouble.
      - alert: ParleyRequestsPileUp
        expr: min_over_time(parley_requests_pending[5m]) > 1000 and deriv(parley_requests_pending[15m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has at least {{ $value }} pending requests, and the number is growing."
          impact: All requests through this node take longer. At 20,000 pending requests it rejects new ones.
          action: Check whether the disks or the leader are slow, or a client sends too many requests (parley_http_requests_total by route).
      - alert: ParleyApplyBehind
        expr: parley_raft_commit_index - parley_raft_applied_index > 5000 or parley_namespace_unapplied_entries > 5000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} committed entries to apply."
          impact: Reads from this node are delayed.
          action: Check the node's CPU usage. The machine is too slow for the write load.
      - alert: ParleyCopyBehind
        expr: parley_peer_lag_entries > 250 and parley_peer_behind == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} is {{ $value }} entries behind the leader {{ $labels.instance }}."
          impact: Reads from that node are delayed or stale, and the cluster tolerates one failure fewer.
          action: Check that node's disk, CPU and network. After a long outage, a node receives a snapshot first.

  - name: parley-requests
    rules:
      - alert: ParleySlowNetwork
        expr: parley_peer_rtt_seconds > clamp(2 * min_over_time(parley_peer_rtt_seconds[1d]), 0.15, 0.35)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The round-trip time from {{ $labels.instance }} to {{ $labels.peer }} is {{ $value | humanizeDuration }}."
          impact: Writes take at least one round trip to the nearest quorum.
          action: Check the network between the two machines. If this latency is expected, raise --election-timeout.
      - alert: ParleyPeerFailures
        expr: rate(parley_peer_requests_failed_total[5m]) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Requests from {{ $labels.instance }} to {{ $labels.peer }} get no response."
          impact: New writes may have one replica fewer.
          action: Run `parley doctor` against the node; it shows the connection error.
      - alert: ParleyErrors
        expr: |
          sum by (job, instance, route) (rate(parley_http_requests_total{status=~"500|503|504",route!~"/(livez|readyz|startupz|health|leader).*"}[5m]))
            / sum by (job, instance, route) (rate(parley_http_requests_total[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} returns server errors for {{ $value | humanizePercentage }} of the requests to {{ $labels.route }}."
          impact: The affected clients must retry.
          action: The error code in the responses gives the cause (GET /problems). See /help/trouble.
      - alert: ParleyManyErrors
        expr: |
          sum by (job, instance, route) (rate(parley_http_requests_total{status=~"500|503|504",route!~"/(livez|readyz|startupz|health|leader).*"}[5m]))
            / sum by (job, instance, route) (rate(parley_http_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} returns server errors for {{ $value | humanizePercentage }} of the requests to {{ $labels.route }}."
          impact: The affected clients must retry.
          action: The error code in the responses gives the cause (GET /problems). See /help/trouble.
      - alert: ParleySlowWrites
        # Reads are excluded, because many of them are long polls.
        expr: |
          histogram_quantile(0.99, sum by (job, instance, route, method, le) (
            rate(parley_http_request_duration_seconds_bucket{route=~"/kv/.*|/txn",method!="get"}[5m]))) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 latency of {{ $labels.method }} {{ $labels.route }} on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          impact: The affected clients get slow responses.
          action: "Get a latency breakdown: curl -i -X PUT \"$P/kv/x?explain\" -d 1."
      - alert: ParleyWatchersBehind
        expr: min_over_time(parley_watchers_behind[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} watches on {{ $labels.instance }} consume events more slowly than keys change."
          impact: The affected clients receive changes late. A watch is cancelled if its next revision has been compacted.
          action: Make the clients faster, or have them watch fewer keys.
      - alert: ParleyManyWatchers
        expr: parley_watchers > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} open watches."
          impact: None yet. The node will reject connections when it reaches its connection limit.
          action: Spread the clients over all nodes, and check whether any of them leak watches.
      - alert: ParleyConnectionsFull
        expr: parley_http_connections > 0.8 * parley_http_connections_limit or increase(parley_http_connections_refused_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at or near its connection limit."
          impact: New connections are rejected.
          action: Spread the clients over all nodes, have them reuse connections, or raise --max-connections.

  - name: parley-capacity
    rules:
      - alert: ParleyWritesRefused
        expr: parley_storage_short == 1 or parley_memory_short == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is out of disk space or memory."
          impact: Writes that consume space are rejected with 507, unless another node with free disk space can become leader. Reads and deletes still work.
          action: "GET /readyz?verbose shows which resource is full, and on which node. Delete keys, compact the history (POST /compact?keep=1), enlarge the disk or raise --memory-limit."
      - alert: ParleyMemoryHigh
        # At 87.5 % of the limit, writes that consume space are rejected.
        expr: parley_memory_bytes > 0.8 * parley_memory_limit_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanize1024 }}B, over 80 % of its memory limit."
          impact: The key history is compacted automatically. Writes that consume space will soon be rejected.
          action: Delete unused data, or give all nodes more memory (--memory-limit).
      - alert: ParleyMemoryRunsOut
        expr: |
          predict_linear(parley_memory_bytes[1h], 4 * 3600) > 0.875 * parley_memory_limit_bytes
          and parley_memory_bytes > 0.4 * parley_memory_limit_bytes and parley_uptime_seconds > 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "At the last hour's growth rate, {{ $labels.instance }} will run out of memory within four hours."
          impact: None yet. Once memory is full, writes that consume space will be rejected.
          action: Find out what is growing (parley_store_keys, parley_namespace_store_keys, parley_queue_messages, parley_tasks), and shorten the history (PATCH /compaction).
      - alert: ParleyDescriptorsFull
        expr: process_open_fds{job="parley"} > 0.8 * process_max_fds{job="parley"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} open file descriptors, over 80 % of its limit."
          impact: New connections will soon be rejected.
          action: Raise the limit (LimitNOFILE= in the service unit), or spread the clients over all nodes.
      - alert: ParleyOverloaded
        expr: parley_overloaded == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is overloaded{{ with $labels.source }} by {{ . }}{{ end }}."
          impact: The requests of the heaviest client wait or are rejected. Other clients keep their share.
          action: Run `parley doctor`, which names the client and the `parley limit set` command for it.
      - alert: ParleyStandsStill
        expr: 60 * rate(parley_late_seconds_total[5m]) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} stalls for {{ $value | humanizeDuration }} per minute."
          impact: Requests through this node are delayed by the stalls. If it is the leader, it may soon lose leadership.
          action: Check for CPU starvation, swapping and live migration of virtual machines.
      - alert: ParleyStandsStillLong
        expr: 60 * rate(parley_late_seconds_total[5m]) > 5
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} stalls for {{ $value | humanizeDuration }} per minute."
          impact: Requests through this node are delayed by the stalls. If it is the leader, it causes repeated elections.
          action: Transfer leadership to another node (parley transfer), then investigate the machine.

  - name: parley-maintenance
    rules:
      - alert: ParleyNoBackup
        expr: parley_backup_failed == 1 or parley_backup_age_seconds > 3 * parley_backup_interval_seconds
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Scheduled backups on {{ $labels.instance }} are failing or overdue."
          impact: None. If all nodes are lost, so are all writes since the last backup.
          action: The node's log gives the reason. Check the --backup-to destination.
      # Incremental files are due sixty times per interval, so this allows for three of them and a minute.
      - alert: ParleyBackupLag
        expr: parley_backup_lag_seconds > 3 * parley_backup_incremental_interval_seconds + 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backups of {{ $labels.instance }} lack the writes of the last {{ $value | humanizeDuration }}."
          impact: None. If all nodes are lost, so are these writes.
          action: Run parley doctor, which names the destination. Check that it is reachable and fast enough.
      - alert: ParleyStandbyBehind
        expr: parley_standby_lag_seconds > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.instance }} does not follow its cluster."
          impact: None. A promotion would fail, or lack recent writes.
          action: Read the standby's log. Check that the cluster writes backups, and that the standby can read them.
      - alert: ParleyNamespaceBackupFailed
        expr: parley_namespace_backups_failed > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Scheduled backups of a namespace on {{ $labels.instance }} are failing or overdue."
          impact: None. If all of its nodes are lost, so are all writes since its last backup.
          action: Run parley doctor, which names the namespace's destination and the reason.
      - alert: ParleyAuditRecordsLost
        expr: increase(parley_audit_lost_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The audit log of {{ $labels.instance }} is losing records."
          impact: Requests are served, but some are missing from the audit log.
          action: Check the disk of the --audit-log file, or the program that reads the stream.
      - alert: ParleyCertificateEnds
        expr: >
          (parley_certificate_end_timestamp_seconds > 0) - time() < 14 * 86400
          or (parley_tls_expiry_timestamp_seconds{kind=~"intermediate|authority"} > 0) - time() < 14 * 86400
          or (parley_tls_crl_due_timestamp_seconds > 0) < time()
        labels: {severity: warning}
        annotations:
          summary: "A certificate or CA of {{ $labels.instance }} expires within 14 days, or a CRL is due."
          impact: None yet. An expired certificate or CA makes connections fail; an expired CRL misses later revocations.
          action: parley doctor names the file. Replace it; the node reloads it.
      - alert: ParleyTLSReloadFailed
        expr: parley_tls_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has rejected its changed TLS files."
          impact: None yet. It uses the previous files, and may fail after a restart.
          action: parley doctor and the node's log give the reason. Correct the file.
      - alert: ParleyClockWrong
        expr: parley_clock_wrong == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is far from the clocks of most other nodes."
          impact: None, because the node compensates. But its log timestamps are wrong, and certificates may appear expired.
          action: Check NTP on the machine. GET /clock/skew compares all clocks.
      - alert: ParleyTasksFailed
        expr: sum without (instance) (increase(parley_tasks_failed_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Tasks have failed within 15 minutes, and are not retried.
          impact: Their work is not done, and the tasks that depend on them have failed too.
          action: parley task list --state failed shows the reasons. Fix the cause, and run parley task retry.
      - alert: ParleySubscriberBehind
        expr: time() - max without (instance) (parley_subscriber_oldest_message_timestamp_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The subscriber {{ $labels.subscriber }} of the topic {{ $labels.topic }} is {{ $value | humanizeDuration }} behind."
          impact: Its messages are processed late. It will miss those that the topic's retention removes first.
          action: parley topic subscribers TOPIC shows the lag. Check that the consumer runs and acknowledges, or remove an abandoned one with parley topic unsubscribe.
      - alert: ParleySubscriberGap
        expr: max without (instance) (parley_subscriber_gap) == 1
        labels: {severity: warning}
        annotations:
          summary: "The topic {{ $labels.topic }} has removed messages that the subscriber {{ $labels.subscriber }} has not acknowledged."
          impact: The subscriber gets a gap marker in their place.
          action: Rebuild the consumer's state from its source. Make it faster, or raise --retention or --max-bytes with parley topic set.
      - alert: ParleyInboxBehind
        expr: time() - max without (instance) (parley_inbox_oldest_message_timestamp_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The participant {{ $labels.participant }} is {{ $value | humanizeDuration }} behind in its inbox."
          impact: Its messages are processed late. When the inbox is full, its senders are rejected.
          action: parley inbox NAME shows the messages. Check that the reader runs and acknowledges, or delete an abandoned inbox with parley participant remove.
      - alert: ParleyFaultsActive
        expr: parley_faults_active > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} injected faults are active on {{ $labels.instance }}."
          impact: Depends on the faults.
          action: GET /faults lists them, and parley fault heal removes them. Production nodes should run without --enable-faults.
