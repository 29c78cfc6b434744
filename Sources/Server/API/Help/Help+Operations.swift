// The help topics for operators.

extension Help {
    static let operationsTopics: [(name: String, text: String)] = [
        (
            "services",
            """
            curl -X PUT $P/services/web/a --json '{"address":"10.0.0.5","port":80,"check":{"ttl_ms":10000}}'
            curl -X POST $P/services/web/a/pass    a heartbeat; also warn and fail
            curl $P/services                       all services, with counts by status
            curl "$P/services/web?passing"         healthy instances; tag= filters, after= and wait= block
            curl -N "$P/watch/services/web?max=1"  the instances now, and after each change
            curl $P/discovery/prometheus           targets for Prometheus's http_sd_configs
            curl -X DELETE $P/services/web/a       deregister

            A check has ttl_ms, or http (a URL), tcp or grpc (host:port) with interval_ms. The nodes run
            these probes, which need the admin permission on the service and reach only --check-networks.
            deregister_after_ms removes an instance whose check stays critical.

            """
        ),
        (
            "backups",
            """
            curl -o all.parley $P/snapshots/latest    a full backup, from any node; also parley backup FILE
            curl $P/snapshots                         this node's snapshots; resume a download by its id
            curl -X POST $P/snapshots                 write a snapshot now
            parley backup verify all.parley           check the file's checksums, without a cluster

            A backup is one file with the entire state at one revision. Without a quorum, add
            consistency=stale to back up this node's replica.

            parley serve --backup-to DIR --backup-every 1h --backup-keep 24 ...    or s3://bucket/prefix
            parley restore all.parley --name n1 --data-dir restored                then start parley serve

            A restore creates a new cluster. Give each member the same file, the same --cluster and an empty
            data directory; if the members are the same as before, also a new --cluster-name. With the
            incremental files of scheduled backups, --at restores the state at a later time.

            """
        ),
        (
            "membership",
            """
            curl $P/members ; curl $P/members/n2    roles, URLs and health; the leader also reports the lag
            curl -X POST $P/members/n4/promote      make a learner a voter; demote reverses it (admin)
            curl -X DELETE $P/members/n4            remove a member, and only then stop it (admin)
            curl -X PUT "$P/members?dry_run" --json '{"members":[{"name":"n1"},{"name":"n2"}]}'    (admin)
                                                    preview a new member list; omit dry_run to apply it

            parley serve --name n4 --join http://10.0.0.1:7071 ...    add a node; --replace n1 replaces one
            parley members add n4 http://10.0.0.4:7071                add a node before it runs
            parley members move n1 http://10.0.0.9:7071               change a member's URL

            A new node is a learner until it has caught up. The cluster keeps serving during a change, and
            rejects one if too few of the future voters are reachable. The response's status is committed,
            superseded or pending. A pending change continues by itself, and wait=2m waits longer for it.

            """
        ),
        (
            "namespaces",
            """
            curl -X PUT $P/ns/orders                          a separate store, with its own Raft group
            curl -X PUT $P/ns/orders/kv/cart/7 -d full        any route for data works there, on any node
            curl -X PUT $P/ns/carts --json '{"shards":64,"depth":1}'           one keyspace that can spread
            curl "$P/ns?pretty"                               the namespaces and their nodes
            curl "$P/placement?pretty"                        each node's replicas, and the moves in flight
            curl -X PATCH $P/ns/orders --json '{"replicas":3}'                 or "nodes", to pin it
            curl -X DELETE "$P/ns/orders?confirm=orders"      delete it with all of its data

            Namespaces and shards on different nodes add up in memory and throughput. Lists and watches of
            shards are merged, but there are no transactions across them. A grant names its namespace, as
            in orders/kv:cart/*. Commands take --ns or PARLEY_NS.

            """
        ),
        (
            "metrics",
            """
            curl $P/metrics                           this node's metrics in Prometheus format
            curl -s $P/metrics | grep parley_raft_    leadership, log indices and commit latency
            curl $P/alerts.yaml                       Prometheus alert rules, each with its next step
            curl $P/dashboard.json                    a Grafana dashboard
            curl "$P/cluster?pretty"                  the cluster's health and fault tolerance

            Scrape every node, in a job named parley: the rules and the dashboard expect that name. Only
            /cluster needs a permission. Start with these metrics:

            parley_raft_has_leader        0 while this node knows no leader
            parley_fault_tolerance        how many more voters may fail
            parley_raft_commit_seconds    commit latency, on the leader
            parley_wal_fsync_seconds      disk latency
            parley_memory_bytes           memory in use; compare it with parley_memory_limit_bytes

            """
        ),
    ]
}
