// The actions that register and remove instances of services.

package import Primitives

enum ServiceActions {
    static let all: [any Action.Type] = [
        RegisterInstance.self, DeregisterInstance.self, SetMaintenance.self, DeregisterNode.self,
        PutCheck.self, RemoveCheck.self, UpdateCheck.self, RecordVerdicts.self, UpdateHost.self,
        SetFailedHosts.self,
    ]
}

/// The state of an instance after an action, or before its removal. It omits the registration, which a caller
/// that may only write must not see.
package struct InstanceChange: ActionResult, FieldCodable {
    package static let code = ActionCode(141, 1)
    package var key = InstanceKey(), status = HealthStatus.passing, isNew = false
    package init() {}
    init(_ instance: ServiceInstance, isNew: Bool = false) {
        (key, status, self.isNew) = (instance.key, instance.status, isNew)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&key)
        try f.hidden(&status)
        try f.hidden(&isNew)
    }
}

/// An action on an existing instance, which needs the permission to write its service.
package protocol InstanceAction: Action where Output == InstanceChange {
    var selector: InstanceSelector { get }
}

extension InstanceAction {
    package func requiredPermissions(in state: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        [state.requiredPermission(to: .write, selector)]
    }
}

/// Creates or replaces an instance. Maintenance, and the status of unchanged active checks, are kept. TTLs
/// and deregistration periods start again.
package struct RegisterInstance: Action {
    package static let code = ActionCode(141, 1), consumesSpace = true
    package var instance = ServiceInstance()
    /// Whether existing checks stay although `instance` does not list them.
    package var keepsOtherChecks = false
    /// Whether TTL checks and changed checks keep their status too, as in Consul.
    package var keepsStatus = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&instance)
        try f.hidden(&keepsOtherChecks)
        try f.hidden(&keepsStatus)
    }

    package var storedBytes: Int { instance.storedBytes }

    package func requiredPermissions(in state: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        var required = [RequiredPermission.service(.write, instance.service)]
        if instance.checks.contains(where: \.definition.isActive) {
            required.append(.service(.admin, instance.service))
        }
        if let other = displaced(in: state) { required.append(.service(.write, other.service).concealed) }
        return required
    }

    /// Returns the instance of another service that has the same ID on the same node.
    private func displaced(in state: Keyspace) -> ServiceInstance? {
        guard !instance.node.isEmpty else { return nil }
        let other = try? state.instance(selectedBy: .id(instance.id, node: instance.node))
        return other?.key == instance.key ? nil : other
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> InstanceChange {
        let old = state.instance(instance.key)
        var new = instance
        new.maintenance = old?.maintenance
        if keepsOtherChecks, let old {
            let others = old.checks.filter { instance.indexOfCheck($0.id) == nil }
            new.checks = others + new.checks
        }
        if let error = new.storageError { throw .service(.invalid(error)) }
        // Consul's heartbeats name only a check, so its ID must be unique on its node.
        for check in instance.checks where !instance.node.isEmpty {
            let owner = try? state.instance(selectedBy: .check(check.id, node: instance.node))
            if let owner, owner.id != instance.id {
                throw .service(.invalid("the check ID '\(check.id)' is in use on this node"))
            }
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        guard old != nil || state.registry.counts.total < Limits.serviceInstances else {
            throw .service(.tooMany)
        }
        for index in new.checks.indices.suffix(instance.checks.count) {
            start(&new.checks[index], replacing: old, in: &state)
        }
        // A stable order keeps a repeated registration from looking like a change.
        new.checks.sort { $0.id.utf8.lexicographicallyPrecedes($1.id.utf8) }
        if let other = displaced(in: state) { state.removeInstance(other) }
        return InstanceChange(state.storeInstance(new, replacing: old), isNew: old == nil)
    }

    private func start(_ check: inout HealthCheck, replacing old: ServiceInstance?, in state: inout Keyspace)
    {
        if let previous = old?.indexOfCheck(check.id).flatMap({ old?.checks[$0] }) {
            let isSameProbe =
                check.definition.isActive && previous.definition.encoded == check.definition.encoded
            if isSameProbe || keepsStatus && check.definition.kind != .manual {
                (check.status, check.output) = (previous.status, previous.output)
            }
            // A new version discards a running probe, but is needed to restart the deregistration period.
            if isSameProbe, previous.status != .critical || check.definition.deregisterAfter == 0 {
                return check.version = previous.version
            }
        }
        check.set(check.status, output: check.output, in: &state)
    }
}

package struct DeregisterInstance: InstanceAction {
    package static let code = ActionCode(141, 2)
    package var selector = InstanceSelector.key(InstanceKey())
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&selector) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> InstanceChange {
        let old = try state.instance(selectedBy: selector)
        state.removeInstance(old)
        return InstanceChange(old)
    }
}

/// Begins maintenance, or ends it if `reason` is nil.
package struct SetMaintenance: InstanceAction {
    package static let code = ActionCode(141, 3)
    package var selector = InstanceSelector.key(InstanceKey())
    package var reason: String?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&selector)
        try f.hidden(&reason)
    }

    package func usesReserve(in _: Keyspace) -> Bool { reason?.isEmpty == false }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> InstanceChange {
        let old = try state.instance(selectedBy: selector)
        var new = old
        new.maintenance = reason.map(HealthCheck.truncated)
        return InstanceChange(state.storeInstance(new, replacing: old))
    }
}

/// Removes a host's node entry and all its instances.
package struct DeregisterNode: Action {
    package static let code = ActionCode(141, 4)
    package var node = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("node", &node, .name.required)
    }

    package func requiredPermissions(in state: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        [RequiredPermission(.write, .services, .some)]
            + state.instances(onNode: node).map { RequiredPermission.service(.write, $0.service).concealed }
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        state.removeInstances(onNode: node)
        return Acknowledgement()
    }
}
