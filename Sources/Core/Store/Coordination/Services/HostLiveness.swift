package import Primitives

/// Records which nodes' machines have failed. Their instances are critical until the node returns, and go
/// when it is removed. Their sessions end at once.
package struct SetFailedHosts: Action {
    package static let code: ActionCode = ActionCode(141, 21)

    /// The action is void in another term, because a leader that was cut off sees healthy nodes fail.
    package var term: Term = .zero
    package var failed: [String] = []
    /// The names of all nodes of the cluster.
    package var members: [String] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&term)
        try f.hidden(&failed)
        try f.hidden(&members)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        let previous: [String] = state.failedHosts
        guard term == state.appliedTerm, previous != failed else { return Acknowledgement() }
        state.coordination.set(RowKey(.failedHosts), failed)
        for host in failed where !previous.contains(host) {
            state.expireSessions(boundTo: HealthCheck.livenessID, of: InstanceKey(host: host))
            state.propagateHealth(ofHost: host)
        }
        for host in previous where !failed.contains(host) {
            if !members.contains(host) {
                state.removeInstances(onNode: host)
                state.expireSessions(boundTo: HealthCheck.livenessID, of: InstanceKey(host: host))
            }
            state.propagateHealth(ofHost: host)
        }
        state.recordChangeOfNodes()
        return Acknowledgement()
    }
}

extension HealthCheck {
    /// The check by which Consul reports that a host's agent is alive.
    package static let livenessID: String = "serfHealth"
}

extension Keyspace {
    package var failedHosts: [String] { coordination.value(RowKey(.failedHosts)) ?? [] }

    /// Whether the failure or return of a host can change anything in this group.
    package var dependsOnHosts: Bool { registry.counts.total > 0 || sessionIndex > 0 || !failedHosts.isEmpty }
}
