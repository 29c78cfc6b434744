// The hosts of instances: their addresses, the effect of their health, and changes to a whole host.

package import Primitives

/// The addresses that identify no host.
package enum HostAddress {
    /// Returns whether this is the address from which a machine's programs connect to `localhost`.
    package static func isLocalhost(_ text: String) -> Bool { text == "127.0.0.1" || text == "::1" }

    /// Returns nil for an empty or unspecified address.
    package static func published(_ text: String) -> String? {
        text.isEmpty || isUnspecified(text) ? nil : text
    }

    /// Returns whether text is a spelling of `0.0.0.0` or `::`.
    static func isUnspecified(_ text: String) -> Bool {
        func isZero(_ byte: UInt8) -> Bool { "0.:[]".utf8.contains(byte) }
        guard let first = text.utf8.first, isZero(first) else { return false }
        let rest: String = ServiceName.folded(String(decoding: text.utf8.drop(while: isZero), as: UTF8.self))
        return ["", "ffff:0.0.0.0", "ffff:0:0", "ffff:0000:0000"].contains(rest)
    }
}

extension Keyspace {
    /// Returns the node entry whose checks count for an instance, whatever the reader may see.
    package func hostEntry(of instance: ServiceInstance) -> ServiceInstance? {
        guard rules.propagatesHostHealth, !instance.node.isEmpty, !instance.service.isEmpty else {
            return nil
        }
        // Earlier levels merged the local clients of all machines. One of them must not fail the others.
        if instance.origin == .agent, HostAddress.isLocalhost(instance.node) { return nil }
        return self.instance(InstanceKey(host: instance.node))
    }

    /// Returns the status that an instance inherits from its host.
    package func hostStatus(of instance: ServiceInstance) -> HealthStatus {
        if !instance.key.isNodeEntry, failedHosts.contains(instance.node) {
            return .critical
        }
        return hostEntry(of: instance)?.status ?? .passing
    }

    mutating func removeInstances(onNode node: String) {
        // Removing the node entry changes the other instances, so each is read again.
        for key in instances(onNode: node).map(\.key) {
            if let instance = instance(key) { removeInstance(instance) }
        }
    }

    /// Stores a host's instances again, so that their statuses, counts and indexes follow its checks.
    mutating func propagateHealth(ofHost node: String) {
        guard rules.propagatesHostHealth else { return }
        for instance in instances(onNode: node) where !instance.key.isNodeEntry {
            storeInstance(instance, replacing: instance, hasHostChanged: true)
        }
    }

    mutating func propagateHealthOfAllHosts() {
        for entry in instances(of: "") { propagateHealth(ofHost: entry.node) }
    }
}

/// Makes several changes to one host, or none if one is rejected.
package struct UpdateHost: Action {
    package static let code: ActionCode = ActionCode(141, 20)
    package static let consumesSpace: Bool = true

    /// The instances that first move to ``node`` and ``address``, from a former name of the host.
    package var adopted: [InstanceKey] = []
    package var node: String = ""
    package var address: String = ""
    package var checks: [PutCheck] = []
    package var registrations: [RegisterInstance] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&adopted)
        try f("node", &node, .name.required)
        try f.hidden(&address)
        try f.hidden(&checks)
        try f.hidden(&registrations)
    }

    /// The checks and registrations, in the order in which they apply.
    package var steps: [any Action] { (checks as [any Action]) + (registrations as [any Action]) }
    package var storedBytes: Int { steps.reduce(0) { $0 + $1.storedBytes } }

    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        steps.flatMap { $0.requiredPermissions(in: state, by: authorizer) ?? [] }
            + adopted.map { RequiredPermission.service(.write, $0.service).concealed }
    }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> Acknowledgement
    {
        var draft: Keyspace = state
        for key in adopted { adopt(key, in: &draft) }
        for check in checks { _ = try check.apply(in: &draft, for: request) }
        for registration in registrations { _ = try registration.apply(in: &draft, for: request) }
        state = draft
        return Acknowledgement()
    }

    /// Moves an instance, unless one of its IDs is in use on the host.
    private func adopt(_ key: InstanceKey, in state: inout Keyspace) {
        guard let old = state.instance(key) else { return }
        var new: ServiceInstance = old
        new.node = node
        new.nodeAddress = address
        let selectors: [InstanceSelector] =
            [.key(new.key), .id(new.id, node: node)]
            + new.checks.map { InstanceSelector.check($0.id, node: node) }
        guard selectors.allSatisfy({ (try? state.instance(selectedBy: $0)) == nil }) else { return }
        for index in new.checks.indices { new.checks[index].version = state.coordination.nextNumber() }
        state.moveSessions(boundTo: old, to: new.key)
        state.removeInstance(old)
        state.storeInstance(new, replacing: nil)
    }
}
