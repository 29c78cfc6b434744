// Parsing of requests for node status, leadership transfers and inboxes.

import HTTP
import JSON
import Primitives
import WatchProtocol

extension NativeAPI {
    /// Plans `GET /state`, which returns the current state or, with `watch`, streams the node's state
    /// transitions.
    func planState(_ asked: Asked) throws(Problem) -> Plan {
        let node = try asked.parameters.text(.node)
        if let node, !settings.memberNames.contains(node) {
            throw Problem(.memberNotFound, "there is no member '\(readable(node.utf8))'")
        }
        if try asked.parameters.flag(.watch), node ?? settings.nodeName == settings.nodeName {
            return try planTransitions(asked)
        }
        try asked.parameters.demand(.watch, for: .after, .max, .wait)
        return .local(try planLocal(.state, asked))
    }

    func planLocal(_ route: RouteID, _ asked: Asked) throws(Problem) -> LocalPlan {
        let view = try view(route, asked)
        return LocalPlan(
            view: view,
            freshness: try freshness(
                asked.parameters, unlessSaid: .stale(maxLag: nil, orLinearizable: false)),
            traits: asked.traits, target: asked.target)
    }

    private func view(_ route: RouteID, _ asked: Asked) throws(Problem) -> LocalPlan.View {
        switch route {
        case .state: return .state(node: try asked.parameters.text(.node))
        case .clock, .clockNow, .clockSkew, .tickClock, .observeClock:
            return .clock(try clockQuestion(route, asked))
        case .gossip: return .gossip
        case .detector: return .detector
        case .doctor: return .doctor
        case .cluster: return .cluster
        case .members: return .members
        case .member: return .member(try asked.name("member name"))
        case .leader:
            // Load balancers probe with various methods.
            let isCheck = asked.request.method != .get
            return .leader(onlyHere: try asked.parameters.flag(.here) || isCheck)
        case .raft: return .raft
        case .raftLog:
            return .raftLog(
                from: try asked.parameters.number(.from, in: 1...(.max)).map { LogIndex($0) },
                limit: try count(.limit, asked, default: 100))
        case .raftTransitions:
            return .transitions(
                limit: try count(.limit, asked, default: 100),
                wait: try asked.parameters.span(.wait, most: settings.limits.maximumWait))
        case .livez, .livezCheck: return .probe(try probe(.livez, asked))
        case .readyz, .readyzCheck: return .probe(try probe(.readyz, asked))
        case .startupz, .startupzCheck: return .probe(try probe(.startupz, asked))
        case .health:
            let accept = asked.request.fieldText("accept")?.lowercased() ?? ""
            let full = try asked.parameters.flag(.full)
            return .health(full: full || accept.contains("application/health+json"))
        case .metrics:
            let accept = asked.request.fieldText("accept")?.lowercased() ?? ""
            return .metrics(openMetrics: accept.contains("application/openmetrics-text"))
        case .readInbox, .streamInbox: return .inbox(try inbox(route, asked))
        case .acknowledgeInbox: return try acknowledgement(asked)
        case .readParticipantState, .writeParticipantState: return try stateView(route, asked)
        case .stepParticipant: return try stepView(asked)
        case .snapshotState: return .snapshot
        default:
            preconditionFailure("\(route) is not a node-local route")
        }
    }

    private func count(
        _ name: Parameter, _ asked: Asked, default standard: Int, most: UInt64 = 10_000
    ) throws(Problem) -> Int {
        try asked.parameters.number(name, in: 1...most).map { Int($0) } ?? standard
    }

    private func probe(_ kind: ProbeQuery.Kind, _ asked: Asked) throws(Problem) -> ProbeQuery {
        var query = ProbeQuery(kind: kind)
        if !asked.capture.isEmpty { query.check = try asked.name("check name") }
        query.isVerbose = try asked.parameters.flag(.verbose)
        if let excluded = try asked.parameters.text(.exclude) {
            query.excluded = excluded.split(separator: ",").map(String.init)
        }
        return query
    }

    private func inbox(_ route: RouteID, _ asked: Asked) throws(Problem) -> InboxQuery {
        enum Acknowledgement: String { case auto, none }
        let parameters = asked.parameters
        let word = try parameters.choice(.ack, of: Acknowledgement.self, words: "auto or none")
        var query = InboxQuery(
            participant: try asked.name("participant name"), max: 0, channel: try channel(parameters),
            takes: word == .auto)
        if route == .streamInbox {
            let end = try streamEnd(parameters)
            query.stream = InboxStream(
                format: wantsEvents(asked.request) ? .events : .lines, most: end.most, wait: end.wait)
        } else {
            query.max = try count(.max, asked, default: 10, most: 1000)
            query.wait =
                try parameters.span(.wait, most: settings.limits.maximumWait) ?? parameters.preferredWait
        }
        return query
    }

    private func acknowledgement(_ asked: Asked) throws(Problem) -> LocalPlan.View {
        try asked.parameters.refuse(.id, with: .upto)
        let participant = try asked.name("participant name")
        if let id = try asked.parameters.text(.id) {
            return .acknowledge(participant: participant, id: id, andAllBefore: false)
        }
        guard let id = try asked.parameters.text(.upto) else {
            throw Problem(
                .badRequest, "ack needs id= (one message) or upto= (that message and all before it)")
        }
        return .acknowledge(participant: participant, id: id, andAllBefore: true)
    }

    func planTransfer(_ asked: Asked) throws(Problem) -> Plan {
        let parameters = asked.parameters
        let timeout = try timeout(parameters)
        let wait = try parameters.span(.wait, most: settings.limits.maximumTimeout, orZero: false) ?? timeout
        return .transfer(
            TransferPlan(
                to: try parameters.text(.to), wait: wait, routing: try routing(parameters),
                traits: asked.traits, target: asked.target))
    }
}
