// The actions on the health checks of instances.

package import Primitives

/// Adds a check to an instance, or replaces the check with the same ID. A missing node entry is created.
package struct PutCheck: InstanceAction {
    package static let code = ActionCode(141, 5), consumesSpace = true
    package var selector = InstanceSelector.key(InstanceKey())
    package var check = HealthCheck()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&selector)
        try f.hidden(&check)
    }

    package func requiredPermissions(in state: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        let permissions: [Permission] = check.definition.isActive ? [.write, .admin] : [.write]
        return permissions.map { state.requiredPermission(to: $0, selector) }
    }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> InstanceChange {
        var register = RegisterInstance { ($0.keepsOtherChecks, $0.keepsStatus) = (true, true) }
        if case .key(let key) = selector, key.isNodeEntry, state.instance(key) == nil {
            (register.instance.node, register.instance.origin) = (key.node, .agent)
        } else {
            register.instance = try state.instance(selectedBy: selector)
        }
        register.instance.checks = [check]
        return try register.apply(in: &state, for: request)
    }
}

package struct RemoveCheck: InstanceAction {
    package static let code = ActionCode(141, 6)
    package var selector = InstanceSelector.key(InstanceKey())
    package var check = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&selector)
        try f.hidden(&check)
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> InstanceChange {
        let old = try state.instance(selectedBy: selector)
        guard let index = old.indexOfCheck(check) else { throw .service(.checkNotFound(check)) }
        var new = old
        new.checks.remove(at: index)
        return InstanceChange(state.storeInstance(new, replacing: old))
    }
}

/// A heartbeat: sets the status of a TTL or manual check. Nodes keep it out of the log if the status stays.
package struct UpdateCheck: InstanceAction {
    package static let code = ActionCode(141, 7)
    package var selector = InstanceSelector.key(InstanceKey())
    /// The check's ID; empty for the instance's only check that takes heartbeats.
    package var check = ""
    package var status = HealthStatus.passing, output = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&selector)
        try f.hidden(&check)
        try f.hidden(&status)
        try f.hidden(&output)
    }

    package func usesReserve(in _: Keyspace) -> Bool { !output.isEmpty }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> InstanceChange {
        let old = try state.instance(selectedBy: selector)
        let index = try indexOfCheck(in: old)
        var new = old
        new.checks[index].set(status, output: output, in: &state)
        return InstanceChange(state.storeInstance(new, replacing: old))
    }

    /// Returns the check's version and the action's result if the check already has the status.
    package func repetition(in state: Keyspace) -> (version: UInt64, result: InstanceChange)? {
        guard let instance = try? state.instance(selectedBy: selector),
            let index = try? indexOfCheck(in: instance), instance.checks[index].status == status
        else { return nil }
        return (instance.checks[index].version, InstanceChange(instance))
    }

    private func indexOfCheck(in instance: ServiceInstance) throws(Rejection) -> Int {
        let passive = instance.checks.indices.filter { !instance.checks[$0].definition.isActive }
        guard !check.isEmpty || passive.count < 2 else {
            throw .service(.invalid("the instance has several TTL checks, so the heartbeat must name one"))
        }
        guard let index = check.isEmpty ? passive.first : instance.indexOfCheck(check) else {
            throw .service(.checkNotFound(check))
        }
        guard passive.contains(index) else { throw .service(.invalid("the check '\(check)' has no TTL")) }
        return index
    }
}

/// The leader's decision about one version of a check.
package struct CheckVerdict: FieldCodable, Equatable {
    package var instance = InstanceKey(), version: UInt64 = 0
    /// The new status; nil to deregister the instance.
    package var status: HealthStatus?
    package var output = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&instance)
        try f.hidden(&version)
        try f.hidden(&status)
        try f.hidden(&output)
    }
}

/// Applies the verdicts of the leader of `term`. They are void in another term, because a leader that was cut
/// off has missed heartbeats.
package struct RecordVerdicts: Action {
    package static let code = ActionCode(141, 8)
    package var term = Term.zero, verdicts: [CheckVerdict] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&term)
        try f.hidden(&verdicts)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        guard term == state.appliedTerm else { return Acknowledgement() }
        for verdict in verdicts {
            guard let old = state.instance(verdict.instance),
                let index = old.checks.firstIndex(where: { $0.version == verdict.version })
            else { continue }
            if let status = verdict.status {
                var new = old
                new.checks[index].set(status, output: verdict.output, in: &state)
                state.storeInstance(new, replacing: old)
            } else {
                state.removeInstance(old)
            }
        }
        return Acknowledgement()
    }
}

extension HealthCheck {
    mutating func set(_ status: HealthStatus, output: String, in state: inout Keyspace) {
        (self.status, self.output) = (status, Self.truncated(output))
        version = state.coordination.nextNumber()
    }
}
