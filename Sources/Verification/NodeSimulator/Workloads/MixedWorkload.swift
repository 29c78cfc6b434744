import JSON
import Primitives

/// Uses the remaining features in random order. Their requests must be understood, and must not crash a node
/// or make replicas diverge. An instance that sends heartbeats must stay registered.
final class MixedWorkload: Workload {
    private static let registration: String =
        #"{"address":"127.77.0.200","port":80,"check":{"ttl_ms":10000,"deregister_after_ms":1000}}"#

    /// One request per line: the method, the target and the body. `YQ==` is `a`, and `Yg==` is `b`.
    private static let requests: String = """
        GET /cluster
        GET /members
        GET /leader
        GET /raft
        GET /raft/log?limit=3
        GET /raft/transitions
        GET /transitions?wait=200ms
        GET /state
        GET /doctor
        GET /verify
        GET /placement
        GET /health?full
        GET /metrics
        GET /metrics/history
        GET /metrics/cluster
        GET /metrics/work
        GET /ns/orders/metrics
        GET /ns/carts
        GET /gossip
        GET /detector
        GET /clock/skew
        POST /clock/tick
        GET /audit?max=1&wait=200ms
        GET /auth/whoami
        GET /snapshots
        POST /snapshots
        POST /ns/orders/snapshots
        PATCH /ns/carts {"max_bytes":1073741824}
        PUT /kv/a?ttl=2s&explain 1
        GET /kv/a?wait=1s&after=1
        GET /kv?prefix=a&consistency=stale
        POST /kv {"key":"a1","value":"1"}
        POST /txn {"then":[{"incr":{"key":"a2","by":1}}]}
        GET /ns/carts/kv?count
        POST /leases?ttl=2s
        POST /elections/e/campaign?candidate=a&ttl=2s&wait=1s
        GET /elections/e/watch?max=1
        POST /barriers/b/arrive?member=a&parties=2&wait=1s
        POST /queues/q message
        POST /queues/q/receive?wait=1s
        POST /topics/t/request?wait=1s request
        GET /topics/t/watch?max=1&wait=1s
        POST /tasks {"kind":"work"}
        POST /tasks/claim?kinds=work&worker=w&wait=1s
        PUT /groups/g?partitions=2
        POST /groups/g/join?worker=w
        PUT /participants/p?ttl=1h
        POST /messages/p message
        POST /messages/p?delivery=reliable&ordering=fifo message
        POST /messages/n1?delivery=logged message
        POST /broadcast?abstraction=causal message
        POST /broadcast?abstraction=atomic message
        GET /inbox/p?wait=1s&ack=auto
        GET /inbox/n1?wait=1s&ack=auto&channel=default
        GET /inbox/p/stream?wait=1s&ack=auto
        POST /events/topic event
        GET /events?topic=topic&wait=300ms
        POST /state/snapshot
        PUT /services/db/1 {"address":"127.77.0.1","check":{"tcp":"127.77.0.1:7071","interval_ms":2000}}
        GET /services/web?passing
        GET /watch/services/web?max=1
        GET /discovery/prometheus
        POST /v3/kv/range {"key":"YQ==","range_end":"Yg==","sort_order":"DESCEND","limit":2}
        POST /v3/kv/deleterange {"key":"YQ==","range_end":"Yg==","prev_kv":true}
        POST /v3/lease/leases {}
        POST /v3/lease/timetolive {"ID":"1","keys":true}
        POST /v3/election/leader {"name":"YQ=="}
        POST /v3/cluster/member/list {}
        POST /v3/maintenance/status {}
        POST /v3/maintenance/alarm {}
        POST /v3/auth/authenticate {"name":"app","password":"correct-horse"}
        POST /v3/auth/user/get {"name":"app"}
        POST /v3/auth/user/list {}
        POST /v3/auth/role/get {"role":"app"}
        GET /v1/kv/a?recurse
        DELETE /v1/kv/a
        PUT /v1/txn [{"KV":{"Verb":"set","Key":"a","Value":"YQ=="}},{"KV":{"Verb":"get-tree","Key":"a"}}]
        GET /v1/session/list
        PUT /v1/agent/service/register {"Name":"api","Port":80,"Check":{"TTL":"3s"}}
        PUT /v1/agent/check/pass/service:api
        PUT /v1/agent/check/register {"Name":"host","TTL":"3s"}
        PUT /v1/agent/service/maintenance/api?enable=true
        PUT /v1/agent/service/deregister/api
        GET /v1/agent/services
        GET /v1/agent/checks
        GET /v1/agent/self
        PUT /v1/catalog/register {"Node":"ext","Address":"127.77.0.201","Service":{"Service":"ext"}}
        PUT /v1/catalog/deregister {"Node":"ext"}
        GET /v1/catalog/services
        GET /v1/catalog/nodes
        GET /v1/catalog/service/web
        GET /v1/health/service/web?passing&index=1&wait=1s
        GET /v1/health/state/any
        GET /v1/status/leader
        """

    override func start() {
        let requests: [Request] = Self.requests.split(separator: "\n").map { line in
            let parts: [Substring] = line.split(separator: " ", maxSplits: 2)
            return Request(parts.prefix(2).joined(separator: " "), parts.dropFirst(2).joined())
        }
        loop(pausingUpTo: .milliseconds(100)) { [self] client in
            client.token = cluster.adminToken
            let request: Request = scheduler.pick(requests)
            let response: Response = try await client.send(request, to: scheduler.pick(cluster.members))
            try Invariant.response.require(
                ![400, 401, 403, 405].contains(response.status), "\(request) gets \(response)")
        }
        spawn { [self] client in
            client.timeout = .milliseconds(1_500)
            try await client.require("PUT /services/web/1", Self.registration)
            while !isStopping {
                let response: Response = try await client.retry(Request("POST /services/web/1/pass"))
                try Invariant.leaseKept.require(response.isSuccess, "a heartbeat gets \(response)")
                try await scheduler.sleep(for: .seconds(2))
            }
        }
    }

    override func verify() async throws {
        let admin: Client = Client(cluster, token: cluster.adminToken)
        for namespace in ["", "/ns/orders"] {
            try await admin.retry(Request("GET \(namespace)/verify")) {
                $0.json["result"]?.string == "consistent"
            }
        }
    }
}
