# Prometheus rules for Parley. Every node serves them at /alerts.yaml:
#
#   curl -o parley-alerts.yaml http://127.0.0.1:7071/alerts.yaml      # and name the file in rule_files
#
# They expect that the job that scrapes the nodes is called parley:
#
#   scrape_configs:
#     - job_name: parley
#       static_configs: [{targets: ["10.0.0.1:7071", "10.0.0.2:7071", "10.0.0.3:7071"]}]
#
# critical: clients suffer, or will within minutes. warning: something is to be done in working hours.
# Each alert says what is wrong (summary), what clients notice (impact), and the next step (action).
groups:
  - name: parley-cluster
    rules:
      - alert: ParleyNodeDown
        expr: up{job="parley"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not answered for 10 minutes."
          impact: Clients that ask this node go on to another one. The cluster can bear one failure less.
          action: Look at the machine and at the node's log, and start the node again. If its disk is lost, replace the node (parley serve --replace).
      - alert: ParleyNoQuorum
        expr: parley_voters_alive <= parley_voters / 2
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches only {{ $value }} nodes with a vote, itself among them, and no majority."
          impact: Through this node nothing can be written, and only stale reads are answered.
          action: Compare GET /members on all nodes. Start those that are down, or repair the network between them. If most are lost for good, see parley recover.
      - alert: ParleyNoLeader
        expr: parley_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has known no leader for a minute."
          impact: Through this node nothing can be written, and only stale reads are answered.
          action: "Ask each node: curl $P/readyz?verbose. See /help/trouble."
      - alert: ParleyOutOfService
        expr: parley_out_of_service == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is out of service, because its data differ from the cluster's."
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
          summary: "{{ $labels.instance }} sees just a majority of healthy nodes."
          impact: None yet. If one more node fails, nothing can be written.
          action: GET /members names the node that is dead or behind. Bring it back, or replace it.
      - alert: ParleyMemberDead
        expr: parley_members{state="dead"} > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} takes {{ $value }} other nodes for dead."
          impact: The cluster can bear fewer failures.
          action: "GET /gossip says who it is. If that node runs, look at UDP between the two: its port is that of HTTP."
      - alert: ParleyLeaderChanges
        expr: increase(parley_raft_leader_changes_total[15m]) >= 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value | humanize }} changes of leader in 15 minutes."
          impact: Writes wait for a moment at each change.
          action: GET /raft/transitions says why each election began. Usual causes are slow disks, machines without processor time and a bad network.
      - alert: ParleyStaleNode
        expr: avg_over_time(parley_read_lag_seconds[5m]) > 0.2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} hears too little of the leader: its state is {{ $value | humanizeDuration }} old on average."
          impact: Stale reads from this node are old, and an election may come.
          action: Look at parley_peer_rtt_seconds and the load of both machines.

  - name: parley-writes
    rules:
      - alert: ParleySlowDisk
        expr: histogram_quantile(0.99, rate(parley_wal_fsync_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "On {{ $labels.instance }} the slowest hundredth of syncs takes {{ $value | humanizeDuration }} and more."
          impact: Writes are slow if this node leads, or if another disk is slow, too.
          action: Find out who else uses the disk (iostat -x 1). Give the data a disk of their own. Good disks take less than 10 ms.
      - alert: ParleyVerySlowDisk
        expr: histogram_quantile(0.99, rate(parley_wal_fsync_seconds_bucket[5m])) > 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "On {{ $labels.instance }} the slowest hundredth of syncs takes {{ $value | humanizeDuration }} and more."
          impact: Writes take seconds if this node leads, or if another disk is slow, too.
          action: If this node leads, move leadership (parley transfer). Then see to the disk.
      - alert: ParleySlowCommits
        expr: histogram_quantile(0.99, rate(parley_raft_commit_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "With {{ $labels.instance }} as leader, the slowest hundredth of writes needs {{ $value | humanizeDuration }} and more until a majority has it."
          impact: All writes are slow. Usual are less than 25 ms.
          action: "Ask where the time goes: curl -i -X PUT \"$P/kv/x?explain\" -d 1. Compare parley_wal_fsync_seconds of all nodes."
      - alert: ParleyCommitsSlower
        expr: |
          rate(parley_raft_commit_seconds_sum[5m]) / rate(parley_raft_commit_seconds_count[5m])
            > 1.5 * rate(parley_raft_commit_seconds_sum[1h]) / rate(parley_raft_commit_seconds_count[1h])
          and rate(parley_raft_commit_seconds_sum[5m]) / rate(parley_raft_commit_seconds_count[5m]) > 0.025
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "With {{ $labels.instance }} as leader, a write needs {{ $value | humanizeDuration }} until a majority has it, half as long again as in the last hour."
          impact: All writes have become slower.
          action: Look for what has changed in these minutes, as more writes, another job on a disk, a slower network.
      - alert: ParleyWritesUnanswered
        expr: sum by (job, instance) (rate(parley_http_requests_total{method=~"put|post|patch|delete",status=~"503|504"}[15m])) > 5
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has refused {{ $value | humanize }} writes a second for 15 minutes, or could not say what became of them."
          impact: Clients have to repeat writes. After 504 they don't know whether they were made.
          action: The code in the answers says why (GET /problems). See /help/trouble.
      - alert: ParleyRequestsPileUp
        expr: min_over_time(parley_requests_pending[5m]) > 1000 and deriv(parley_requests_pending[15m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "At {{ $labels.instance }} more and more requests wait, {{ $value }} at least."
          impact: All requests through this node take longer. From 20,000 on it refuses them.
          action: Find out whether the disks or the leader are slow, or a client asks too much (parley_http_requests_total by route).
      - alert: ParleyApplyBehind
        expr: parley_raft_commit_index - parley_raft_applied_index > 5000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} committed entries to apply."
          impact: Reads from this node wait.
          action: Look at the node's processor time. The machine is too slow for what is written.
      - alert: ParleyCopyBehind
        expr: parley_peer_lag_entries > 250 and parley_peer_behind == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} lacks {{ $value }} entries that the leader {{ $labels.instance }} has."
          impact: Reads from that node wait or are old, and the cluster can bear one failure less.
          action: Look at that node's disk, processor and network. A node that was away long gets a snapshot first.

  - name: parley-requests
    rules:
      - alert: ParleySlowNetwork
        expr: parley_peer_rtt_seconds > 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "From {{ $labels.instance }} to {{ $labels.peer }} and back takes {{ $value | humanizeDuration }}."
          impact: Writes take at least as long as the way to the nearest majority.
          action: Look at the network between the two machines. If they have to be so far apart, raise --election-timeout.
      - alert: ParleyPeerFailures
        expr: rate(parley_peer_requests_failed_total[5m]) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Requests of {{ $labels.instance }} to {{ $labels.peer }} stay without an answer."
          impact: The cluster may have one copy less of what is written.
          action: The node's log says what is wrong with the connection.
      - alert: ParleyErrors
        expr: |
          sum by (job, instance, route) (rate(parley_http_requests_total{status=~"500|503|504",route!~"/(livez|readyz|startupz|health|leader).*"}[5m]))
            / sum by (job, instance, route) (rate(parley_http_requests_total[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails to answer {{ $value | humanizePercentage }} of the requests to {{ $labels.route }}."
          impact: These clients have to try again.
          action: The code in the answers says why (GET /problems). See /help/trouble.
      - alert: ParleyManyErrors
        expr: |
          sum by (job, instance, route) (rate(parley_http_requests_total{status=~"500|503|504",route!~"/(livez|readyz|startupz|health|leader).*"}[5m]))
            / sum by (job, instance, route) (rate(parley_http_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} fails to answer {{ $value | humanizePercentage }} of the requests to {{ $labels.route }}."
          impact: These clients have to try again.
          action: The code in the answers says why (GET /problems). See /help/trouble.
      - alert: ParleySlowWrites
        # Reads are not here: many of them wait for a change, as they are told to.
        expr: |
          histogram_quantile(0.99, sum by (job, instance, route, method, le) (
            rate(parley_http_request_duration_seconds_bucket{route=~"/kv/.*|/txn",method!="get"}[5m]))) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "At {{ $labels.instance }} the slowest hundredth of {{ $labels.method }} {{ $labels.route }} takes {{ $value | humanizeDuration }} and more."
          impact: These clients wait.
          action: "Ask where the time goes: curl -i -X PUT \"$P/kv/x?explain\" -d 1."
      - alert: ParleyWatchersBehind
        expr: min_over_time(parley_watchers_behind[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "At {{ $labels.instance }} {{ $value }} watches read more slowly than keys change."
          impact: These clients learn of changes late. A watch ends if what it needs next was compacted.
          action: Make the clients faster, or have them watch fewer keys.
      - alert: ParleyManyWatchers
        expr: parley_watchers > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} open watches."
          impact: None yet. The node will refuse connections when it has no place for more.
          action: Spread the clients over all nodes, and find out whether some of them forget to end their watches.
      - alert: ParleyConnectionsFull
        expr: parley_http_connections > 0.8 * parley_http_connections_limit or increase(parley_http_connections_refused_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no places for connections any more, or hardly any."
          impact: New clients are refused.
          action: Spread the clients over all nodes, have them keep their connections, or raise --max-connections.

  - name: parley-room
    rules:
      - alert: ParleyWritesRefused
        expr: parley_storage_short == 1 or parley_memory_short == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no room, on its disk or in memory."
          impact: Writes that need room are refused with 507, unless another node with a free disk can lead. Reads and deletions go on.
          action: "GET /readyz?verbose says what is full, and where. Delete keys, drop history (POST /compact?keep=1), or make the disk or --memory-limit larger."
      - alert: ParleyMemoryHigh
        # From seven eighths on writes that need room are refused.
        expr: parley_memory_bytes > 0.8 * parley_memory_limit_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanize1024 }}B, over 80 % of the memory that it may have."
          impact: The history of keys gets shorter by itself. Soon writes that need room will be refused.
          action: Delete what nobody needs, or give all nodes more memory (--memory-limit).
      - alert: ParleyMemoryRunsOut
        expr: |
          predict_linear(parley_memory_bytes[1h], 4 * 3600) > 0.875 * parley_memory_limit_bytes
          and parley_memory_bytes > 0.4 * parley_memory_limit_bytes and parley_uptime_seconds > 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "If {{ $labels.instance }} goes on to grow as in the last hour, its memory will be full in four hours."
          impact: None yet. Then writes that need room will be refused.
          action: Find out what grows (parley_store_keys, parley_queue_messages, parley_tasks), and shorten the history (PATCH /compaction).
      - alert: ParleyDescriptorsFull
        expr: process_open_fds{job="parley"} > 0.8 * process_max_fds{job="parley"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} open descriptors, over 80 % of what it may have."
          impact: Soon new clients will be refused.
          action: Raise the limit (LimitNOFILE= of the service), or spread the clients over all nodes.
      - alert: ParleyStandsStill
        expr: 60 * rate(parley_late_seconds_total[5m]) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} stands still for {{ $value | humanizeDuration }} of each minute."
          impact: Requests through this node wait for as long. If it leads, others will soon be elected.
          action: Look for a machine without processor time, memory that is swapped out, and virtual machines that are moved.
      - alert: ParleyStandsStillLong
        expr: 60 * rate(parley_late_seconds_total[5m]) > 5
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} stands still for {{ $value | humanizeDuration }} of each minute."
          impact: Requests through this node wait for as long. If it leads, others are elected again and again.
          action: Move leadership to another node (parley transfer), then see to the machine.

  - name: parley-care
    rules:
      - alert: ParleyNoBackup
        expr: parley_backup_failed == 1 or parley_backup_age_seconds > 3 * parley_backup_interval_seconds
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not write the backups that it should."
          impact: None. If all nodes are lost, so is what was written since the last backup.
          action: The node's log says why. Look at the place that --backup-to names.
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
          summary: "The clock of {{ $labels.instance }} is far from what most nodes agree on."
          impact: None, the node corrects it. But times in its log are wrong, and certificates may seem to have ended.
          action: See to the machine's NTP. GET /clock/skew compares all clocks.
      - alert: ParleyFaultsActive
        expr: parley_faults_active > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Somebody disturbs the cluster on purpose: {{ $value }} faults act on {{ $labels.instance }}."
          impact: Whatever the faults do.
          action: GET /faults shows them, and parley fault heal ends them. Nodes that anybody needs should run without --enable-faults.
