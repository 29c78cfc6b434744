import Admission
import HTTP
import JSON
import Primitives
import Security
import Store

/// Serves `/v1/session`.
struct SessionEndpoints {
    let executor: CallExecutor
    let queries: QueryRunner

    func create(_ call: ConsulCall) throws(ConsulError) {
        let fields = try call.bodyObject()
        try fields.allowOnly([
            "Name", "Node", "TTL", "LockDelay", "Behavior", "Checks", "NodeChecks", "ServiceChecks",
        ])
        var action = CreateSession()
        action.session.id = uuid(Crypto.random(16))
        action.session.name = try fields.string("Name") ?? ""
        let host: CallerHost = CallerHost(of: call)
        action.session.node = try fields.string("Node") ?? host.name
        action.session.ttlText = try fields.string("TTL") ?? ""
        let texts = [action.session.name, action.session.node, action.session.ttlText]
        guard texts.allSatisfy({ $0.utf8.count <= 1_024 }) else {
            throw .badRequest("a session's Name, Node and TTL may have 1024 bytes each")
        }
        if let ttl = try fields.duration("TTL"), ttl > .zero {
            guard ttl >= .seconds(1), ttl <= .seconds(86_400) else {
                throw .unavailable("Invalid Session TTL '\(ttl.nanoseconds)', must be between [1s=24h0m0s]")
            }
            // Consul waits for twice the TTL, and clients such as Patroni count on that.
            action.timeToLive = 2 * ttl.milliseconds
        }
        var delay = try fields.duration("LockDelay") ?? .seconds(15)
        // Consul takes a small number for seconds.
        if delay.nanoseconds < 1_000 { delay = .seconds(Int(delay.nanoseconds)) }
        action.session.lockDelay = min(delay, .seconds(60)).milliseconds
        let behavior = try fields.string("Behavior") ?? "release"
        guard behavior == "release" || behavior == "delete" else {
            throw .badRequest("Invalid Behavior setting \(quoted(behavior.utf8))")
        }
        action.session.deletesKeys = behavior == "delete"
        var checks = try fields.strings("Checks") + fields.strings("NodeChecks")
        for check in try fields.objects("ServiceChecks") { checks.append(try check.string("ID") ?? "") }
        action.session.checks = Set(checks).subtracting([HealthCheck.livenessID]).sorted()
        guard checks.count <= Session.maxChecks, checks.allSatisfy(Store.Limits.isValidName) else {
            throw .badRequest("a session may name \(Session.maxChecks) checks at most, each by a valid ID")
        }
        if action.session.node == host.name, let check = action.session.checks.first {
            action.session.node = host.node(ofCheck: check, in: executor.backend.keyspace)
        }
        // As in Consul, a list of node checks replaces the default.
        if checks.contains(HealthCheck.livenessID)
            || !["Checks", "NodeChecks"].contains(where: fields.has)
        {
            try bindToHost(&action, caller: host)
        }
        call.audit([Array(action.session.id.utf8)])
        executor.write(call, action) { session in
            call.finish(.json { $0.object { $0.field("ID", session.id) } })
        }
    }

    private func bindToHost(_ action: inout CreateSession, caller: CallerHost) throws(ConsulError) {
        let node: String = action.session.node
        let state: Keyspace = executor.backend.keyspace
        guard node == caller.name || !state.failedHosts.contains(node) else {
            throw .badRequest("Check '\(HealthCheck.livenessID)' is in critical state")
        }
        action.session.checks.append(HealthCheck.livenessID)
        if action.timeToLive == nil, action.session.registeredChecks.isEmpty,
            !executor.backend.clusterNodes.contains(where: { $0.name == node })
        {
            executor.backend.warn(
                "a Consul session of the host \(quoted(node.utf8)) has no TTL, and no node reports that "
                    + "host's failure, so its locks can outlive it")
        }
    }

    func renew(_ call: ConsulCall) throws(ConsulError) {
        let id = try Self.id(in: call)
        let missing = ConsulError(404, "Session id '\(id)' not found").response
        executor.write(
            call, RenewLease(id: id, timeToLive: nil),
            recover: { $0 == .coordination(.leaseNotFound(id)) ? missing : nil },
            then: { _ in
                let state: Keyspace = executor.backend.keyspace
                call.finish(state.session(id).map { Self.response([$0]) } ?? missing)
            })
    }

    func destroy(_ call: ConsulCall) throws(ConsulError) {
        let id = try Self.id(in: call)
        call.audit()
        executor.write(
            call, RevokeLease(id: id), recover: { $0 == .coordination(.leaseNotFound(id)) ? .yes : nil },
            then: { [executor] outcome in
                call.auditDetails.record(outcome, in: executor.backend.keyspace)
                call.finish(.yes)
            })
    }

    func read(_ call: ConsulCall) throws(ConsulError) {
        let id = call.route == .session ? try Self.id(in: call) : nil
        let node = call.route == .nodeSessions ? try call.name(of: "node name") : nil
        let query = ConsulQuery(
            topic: .sessions, isSlow: { _ in id == nil },
            render: { state, maxBytes in
                let sessions = id.map { state.session($0).map { [$0] } ?? [] } ?? state.sessions
                let visible = sessions.filter {
                    (node == nil || $0.node == node) && state.readerDenial(ofLease: $0.id) == nil
                }
                let bytes: Int = visible.reduce(0) { $0 + 256 + $1.name.utf8.count + $1.node.utf8.count }
                return bytes <= maxBytes ? Self.response(visible) : nil
            })
        try queries.run(query, for: call)
    }

    static func id(in call: ConsulCall) throws(ConsulError) -> String {
        let id = try call.name(of: "session")
        guard Store.Limits.isValidLeaseID(id) else {
            throw .badRequest("Invalid session: \(quoted(id.utf8))")
        }
        return id
    }

    private static func response(_ sessions: [Session]) -> Response {
        .json { json in
            json.objects(of: sessions) { json, session in
                let isBound: Bool = session.checks.contains(HealthCheck.livenessID)
                json.field("ID", session.id)
                json.field("Name", session.name)
                json.field("Node", session.node)
                json.field("LockDelay", session.lockDelay * 1_000_000)
                json.field("Behavior", session.deletesKeys ? "delete" : "release")
                json.field("TTL", session.ttlText)
                json.strings("NodeChecks", of: isBound ? [HealthCheck.livenessID] : [])
                json.null("ServiceChecks")
                if !session.registeredChecks.isEmpty { json.strings("Checks", of: session.registeredChecks) }
                json.field("CreateIndex", session.index)
                json.field("ModifyIndex", session.index)
            }
        }
    }
}
