// Routes for a node's view of itself and the cluster, its probes, and leadership transfers.

import Admission
import HTTP
import Primitives
import Store

extension RouteEntry {
    static let nodes: [RouteEntry] = [
        RouteEntry(
            "state", .get, "/state", .read(.cluster),
            Parameter.freshness + [.node, .watch, .from, .after, .max, .wait]
        ) { api, request throws(Problem) in
            let node = try request.parameters.text(.node)
            if let node, !api.settings.memberNames.contains(node) {
                throw Problem(.memberNotFound, "there is no member '\(readable(node.utf8))'")
            }
            if try request.parameters.flag(.watch), node ?? api.settings.nodeName == api.settings.nodeName {
                return try api.planTransitions(request)
            }
            try request.parameters.require(.watch, for: .from, .after, .max, .wait)
            return try api.planLocal(.state(node: node), request)
        }
        .scope(.unsupported)
        .parameter(.wait, .streamDuration)
        .parameter(.after, .streamPosition)
        .errors(.memberNotFound, .compacted, .tooManyWatchers),
        local("gossip", .get, "/gossip", .read(.cluster), view: .gossip)
            .scope(.cluster),
        local("detector", .get, "/detector", .read(.cluster), view: .detector)
            .scope(.cluster),
        local("doctor", .get, "/doctor", .read(.cluster), view: .doctor)
            .scope(.cluster),
        local("cluster", .get, "/cluster", .read(.cluster), Parameter.freshness, view: .cluster)
            .diagnostic(),
        local("members", .get, "/members", .read(.cluster), Parameter.freshness, view: .members),
        local("member", .get, "/members/{name}", .read(.cluster), Parameter.freshness) {
            _, request throws(Problem) in
            .member(try request.name("member name"))
        }
        .errors(.memberNotFound),
        local("leader", .get, "/leader", .read(.cluster), Parameter.freshness + [.here]) {
            _, request throws(Problem) in
            // Other methods are the probes of load balancers, which ask whether this node is the leader.
            .leader(onlyHere: try request.parameters.flag(.here) || request.http.method != .get)
        },
        RouteEntry(
            "transferLeadership", .post, "/leader/transfer", .admin(.cluster),
            [.to, .wait] + Parameter.routing
        ) { api, request throws(Problem) in
            let parameters: Parameters = request.parameters
            let timeout: Instant.TimeAmount = try api.timeout(parameters)
            let wait: Instant.TimeAmount? = try parameters.duration(
                .wait, maximum: api.settings.limits.maximumTimeout, orZero: false)
            return .transfer(
                TransferPlan(
                    to: try parameters.text(.to), wait: wait ?? timeout, routing: try api.routing(parameters),
                    traits: request.traits, target: request.target))
        }
        .unlogged()
        .parameter(.wait, .init(.timeout))
        .errors(.memberNotFound, .transferRefused),
        local("raft", .get, "/raft", .read(.cluster), Parameter.freshness, view: .raft)
            .diagnostic(),
        local("raftLog", .get, "/raft/log", .admin(.cluster), [.from, .limit]) { _, request throws(Problem) in
            .raftLog(
                from: try request.parameters.number(.from, in: 1...(.max)).map { LogIndex($0) },
                limit: try recordLimit(request))
        }
        .diagnostic()
        .parameter(.from, .startPosition),
        local("raftTransitions", .get, "/raft/transitions", .read(.cluster), [.limit, .wait]) {
            api, request throws(Problem) in
            .transitions(
                limit: try recordLimit(request),
                wait: try request.parameters.duration(.wait, maximum: api.settings.limits.maximumWait))
        }
        .diagnostic()
        .parameter(.wait, .cappedWait),
    ]
    .scope(.namespace)

    static let probes: [RouteEntry] = [
        local("livez", .get, "/livez", .anonymous, [.verbose, .exclude]) { _, request throws(Problem) in
            .probe(try probe(.livez, request))
        }
        .priority(.probe),
        local("livezCheck", .get, "/livez/{check}", .anonymous) { _, request throws(Problem) in
            .probe(try probe(.livez, request))
        }
        .priority(.probe)
        .errors(.noSuchRoute),
        local("readyz", .get, "/readyz", .anonymous, [.verbose, .exclude]) { _, request throws(Problem) in
            .probe(try probe(.readyz, request))
        }
        .scope(.replica)
        .priority(.probe),
        local("readyzCheck", .get, "/readyz/{check}", .anonymous) { _, request throws(Problem) in
            .probe(try probe(.readyz, request))
        }
        .scope(.replica)
        .priority(.probe)
        .errors(.noSuchRoute),
        local("startupz", .get, "/startupz", .anonymous, [.verbose, .exclude]) { _, request throws(Problem) in
            .probe(try probe(.startupz, request))
        }
        .priority(.probe),
        local("startupzCheck", .get, "/startupz/{check}", .anonymous) { _, request throws(Problem) in
            .probe(try probe(.startupz, request))
        }
        .priority(.probe)
        .errors(.noSuchRoute),
        local("health", .get, "/health", .anonymous, [.full]) { _, request throws(Problem) in
            .health(full: try request.parameters.flag(.full) || accepts("application/health+json", request))
        }
        .scope(.replica)
        .priority(.probe),
        local("metrics", .get, "/metrics", .anonymous) { _, request in
            .metrics(openMetrics: accepts("application/openmetrics-text", request))
        }
        .diagnostic()
        .scope(.replica)
        .priority(.probe),
        // These routes authenticate, so they need the namespace's current permissions.
        local("metricsHistory", .get, "/metrics/history", .authenticated, view: .metricsHistory)
            .diagnostic()
            .scope(.namespace),
        local("clusterMetrics", .get, "/metrics/cluster", .read(.cluster), view: .clusterMetrics)
            .diagnostic()
            .scope(.unsupported),
        RouteEntry("workMetrics", .get, "/metrics/work", .authenticated, Parameter.freshness) {
            api, request throws(Problem) in
            try api.planWorkMetrics(request)
        }
        .diagnostic()
        .scope(.namespace),
    ]
    .scope(.cluster)

    private static func accepts(_ type: String, _ request: RequestContext) -> Bool {
        request.http.fieldText("accept")?.lowercased().contains(type) ?? false
    }

    private static func recordLimit(_ request: RequestContext) throws(Problem) -> Int {
        try request.parameters.number(.limit, in: 1...10_000).map { Int($0) } ?? 100
    }

    private static func probe(_ kind: ProbeQuery.Kind, _ request: RequestContext) throws(Problem)
        -> ProbeQuery
    {
        var query = ProbeQuery(kind: kind)
        if !request.capture.isEmpty { query.check = try request.name("check name") }
        query.isFromKubelet = request.http.fieldText("user-agent")?.hasPrefix("kube-probe/") == true
        query.isVerbose = try request.parameters.flag(.verbose)
        if let excluded = try request.parameters.text(.exclude) {
            query.excluded = excluded.split(separator: ",").map(String.init)
        }
        return query
    }
}
