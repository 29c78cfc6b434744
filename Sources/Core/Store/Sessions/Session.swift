package import Primitives

/// A Consul session. The lease with the same ID holds its keys, and the two end together.
package struct Session: ActionResult, FieldCodable {
    package static let code = ActionCode(142, 2)
    package static let maxChecks = 64

    package var id = "", name = "", node = ""
    /// The time to live as the client wrote it.
    package var ttlText = ""
    /// How long, in milliseconds, the session's keys cannot be acquired after it has ended.
    package var lockDelay: Int64 = 0
    package var deletesKeys = false
    /// The health checks on ``node`` whose failure ends the session.
    package var checks: [String] = []
    /// The coordination counter at the session's creation.
    package var index: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("id", &id, .lease.required)
        try f("name", &name)
        try f("node", &node)
        try f("ttl", &ttlText)
        try f("lock_delay", &lockDelay, .duration(0...Limits.queueMilliseconds))
        try f("deletes_keys", &deletesKeys)
        try f.hidden(&checks)
        try f.hidden(&index)
        try f.check(checks.count <= Self.maxChecks, "checks", "are too many")
    }

    /// The checks that have a row in the registry.
    package var registeredChecks: [String] { checks.filter { $0 != HealthCheck.livenessID } }

    fileprivate func selector(ofCheck check: String) -> InstanceSelector {
        .check(check, node: node)
    }

    fileprivate func row(ofCheck check: String) -> RowKey { RowKey(.checkSession, names: [node, check, id]) }
}

/// Creates a session. ``RenewLease`` renews it, and ``RevokeLease`` destroys it.
package struct CreateSession: Action {
    package static let code = ActionCode(142, 2), consumesSpace = true
    package var session = Session()
    /// The lease's time to live in milliseconds; nil for a lease without a timer.
    package var timeToLive: Int64?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try session.fields(&f)
        try f("ttl", &timeToLive, .lifetime)
    }

    package func requiredPermissions(in state: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        [RequiredPermission(.acquire, .leases, session.id)]
            + session.registeredChecks.map {
                state.requiredPermission(to: .read, session.selector(ofCheck: $0))
            }
    }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> Session {
        var owners: [InstanceKey] = []
        for check in session.checks {
            // A client that creates a session is alive, even if its node has failed.
            if check == HealthCheck.livenessID {
                owners.append(InstanceKey(host: session.node))
                continue
            }
            let instance = try state.instance(selectedBy: session.selector(ofCheck: check))
            guard instance.isAlive(check) else {
                throw .service(.invalid("Check '\(check)' is in critical state"))
            }
            owners.append(instance.key)
        }
        let settings = LeaseSettings(
            id: session.id, timeToLive: timeToLive ?? Limits.queueMilliseconds,
            end: session.deletesKeys ? .delete : .release, lockDelay: session.lockDelay, name: session.name)
        if case .granted(var lease) = try GrantLease(settings).apply(in: &state, for: request),
            timeToLive == nil
        {
            state.coordination.disarm(lease.timer)
            lease.timer = Lease.noTimer
            state.recordLockLease(milliseconds: LockDelay.unlimitedSession)
            state.coordination.set(RowKey(.lease, lease.id), lease)
        }
        var session = session
        session.index = state.advanceSessionIndex()
        state.coordination.set(RowKey(.session, session.id), session)
        for (check, owner) in zip(session.checks, owners) {
            state.coordination.set(session.row(ofCheck: check), owner)
        }
        return session
    }
}

extension ServiceInstance {
    fileprivate func isAlive(_ check: String) -> Bool {
        indexOfCheck(check).map { checks[$0].status != .critical } ?? false
    }
}

extension Keyspace {
    package func session(_ id: String) -> Session? { coordination.value(RowKey(.session, id)) }

    package var sessions: [Session] { coordination.resources(.session, after: nil, limit: .max) }

    /// A number that grows whenever a session begins or ends.
    package var sessionIndex: UInt64 { coordination.value(RowKey(.sessionIndex)) ?? 0 }

    func hasSession(_ id: String) -> Bool { coordination.contains(RowKey(.session, id)) }

    /// Returns whether a put leaves a key attached to this lease, so that it frees no lock.
    func outlastsPut(lease id: UnsafeRawBufferPointer) -> Bool {
        unsafe rules.keepsSessionsOnPut && hasSession(String(decoding: id, as: UTF8.self))
    }

    func isInLockDelay(_ key: [UInt8]) -> Bool { coordination.contains(RowKey(.keyLockDelay, "", key)) }

    @discardableResult fileprivate mutating func advanceSessionIndex() -> UInt64 {
        let index = coordination.nextNumber()
        coordination.set(RowKey(.sessionIndex), index)
        return index
    }

    /// Expires the sessions whose checks have failed or are gone. A second timer does that, which no renewal
    /// stops, so that the registry's commands never change keys.
    mutating func expireSessions(boundTo old: ServiceInstance, replacedBy new: ServiceInstance?) {
        for check in old.checks where new?.isAlive(check.id) != true {
            expireSessions(boundTo: check.id, of: old.key)
        }
    }

    mutating func expireSessions(boundTo check: String, of owner: InstanceKey) {
        for row in coordination.keys(RowKey(.checkSession, names: [owner.node, check]))
        where coordination.value(row, as: InstanceKey.self) == owner {
            coordination.remove(row)
            _ = coordination.arm(.lease(row.lastName), milliseconds: 1)
        }
    }

    /// Lets the sessions that depend only on an instance's checks follow it to another node.
    mutating func moveSessions(boundTo old: ServiceInstance, to new: InstanceKey) {
        for check in old.checks {
            for row in coordination.keys(RowKey(.checkSession, names: [old.node, check.id])) {
                guard var session = session(row.lastName),
                    session.registeredChecks.allSatisfy({ old.indexOfCheck($0) != nil })
                else { continue }
                for id in session.checks { coordination.remove(session.row(ofCheck: id)) }
                session.node = new.node
                for id in session.checks {
                    let owner: InstanceKey = id == HealthCheck.livenessID ? InstanceKey(host: new.node) : new
                    coordination.set(session.row(ofCheck: id), owner)
                }
                coordination.set(RowKey(.session, session.id), session)
                advanceSessionIndex()
            }
        }
    }

    /// Removes the session of an ending lease, if it has one, and starts the lock delay of its keys.
    mutating func endSession(_ id: String) {
        guard let session = session(id) else { return }
        coordination.remove(RowKey(.session, id))
        for check in session.checks { coordination.remove(session.row(ofCheck: check)) }
        advanceSessionIndex()
        guard session.lockDelay > 0 else { return }
        for key in keys(ofLease: id) {
            let row = RowKey(.keyLockDelay, "", key)
            if let earlier: UInt64 = coordination.value(row) { coordination.disarm(earlier) }
            let timer = coordination.arm(.keyLockDelay(row), milliseconds: session.lockDelay)
            coordination.set(row, timer)
        }
    }
}
