// Parsing of requests for node status and leadership transfers.

import HTTP
import JSON
import Primitives

extension HTTPAPI {
    /// Parses `GET /state`, which returns the node's current state or, with `watch`, streams its state
    /// transitions.
    func planState(_ request: RequestContext) throws(Problem) -> Plan {
        let node = try request.parameters.text(.node)
        if let node, !settings.memberNames.contains(node) {
            throw Problem(.memberNotFound, "there is no member '\(readable(node.utf8))'")
        }
        if try request.parameters.flag(.watch), node ?? settings.nodeName == settings.nodeName {
            return try planTransitions(request)
        }
        try request.parameters.require(.watch, for: .from, .after, .max, .wait)
        return .local(try planLocal(.state, request))
    }

    func planLocal(_ route: RouteID, _ request: RequestContext) throws(Problem) -> LocalPlan {
        let view = try view(route, request)
        return LocalPlan(
            view: view,
            freshness: try freshness(
                request.parameters, defaultLevel: .stale(maxLag: nil, orLinearizable: false)),
            traits: request.traits, target: request.target)
    }

    private func view(_ route: RouteID, _ request: RequestContext) throws(Problem) -> LocalPlan.View {
        switch route {
        case .state: return .state(node: try request.parameters.text(.node))
        case .clock, .clockNow, .clockSkew, .tickClock, .observeClock:
            return .clock(try clockQuery(route, request))
        case .gossip: return .gossip
        case .detector: return .detector
        case .doctor: return .doctor
        case .cluster: return .cluster
        case .members: return .members
        case .member: return .member(try request.name("member name"))
        case .leader:
            // Treat any method other than GET as a load balancer's probe, which asks whether this node is the
            // leader.
            let isCheck = request.http.method != .get
            return .leader(onlyHere: try request.parameters.flag(.here) || isCheck)
        case .raft: return .raft
        case .raftLog:
            return .raftLog(
                from: try request.parameters.number(.from, in: 1...(.max)).map { LogIndex($0) },
                limit: try count(.limit, request, default: 100))
        case .raftTransitions:
            return .transitions(
                limit: try count(.limit, request, default: 100),
                wait: try request.parameters.duration(.wait, maximum: settings.limits.maximumWait))
        case .livez, .livezCheck: return .probe(try probe(.livez, request))
        case .readyz, .readyzCheck: return .probe(try probe(.readyz, request))
        case .startupz, .startupzCheck: return .probe(try probe(.startupz, request))
        case .health:
            let accept = request.http.fieldText("accept")?.lowercased() ?? ""
            let full = try request.parameters.flag(.full)
            return .health(full: full || accept.contains("application/health+json"))
        case .metricsHistory: return .metricsHistory
        case .clusterMetrics: return .clusterMetrics
        case .metrics:
            let accept = request.http.fieldText("accept")?.lowercased() ?? ""
            return .metrics(openMetrics: accept.contains("application/openmetrics-text"))
        case .readInbox, .streamInbox: return try inboxView(route, request)
        case .acknowledgeInbox: return try acknowledgementView(request)
        default:
            preconditionFailure("\(route) is not a node-local route")
        }
    }

    private func count(
        _ name: Parameter, _ request: RequestContext, default defaultValue: Int
    ) throws(Problem) -> Int {
        try request.parameters.number(name, in: 1...10_000).map { Int($0) } ?? defaultValue
    }

    private func probe(_ kind: ProbeQuery.Kind, _ request: RequestContext) throws(Problem) -> ProbeQuery {
        var query = ProbeQuery(kind: kind)
        if !request.capture.isEmpty { query.check = try request.name("check name") }
        query.isFromKubelet = request.http.fieldText("user-agent")?.hasPrefix("kube-probe/") == true
        query.isVerbose = try request.parameters.flag(.verbose)
        if let excluded = try request.parameters.text(.exclude) {
            query.excluded = excluded.split(separator: ",").map(String.init)
        }
        return query
    }

    func planTransfer(_ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        let timeout = try timeout(parameters)
        let wait =
            try parameters.duration(.wait, maximum: settings.limits.maximumTimeout, orZero: false) ?? timeout
        return .transfer(
            TransferPlan(
                to: try parameters.text(.to), wait: wait, routing: try routing(parameters),
                traits: request.traits, target: request.target))
    }
}
