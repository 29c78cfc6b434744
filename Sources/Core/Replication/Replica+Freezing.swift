import Consensus
public import Primitives
import Store

extension Replica {
    /// Requests an immutable copy of the state at exactly `index`. ``ReplicaEffect/frozen(_:)`` is emitted
    /// when that index is applied, which may be now. Replaces an earlier request; nil cancels it.
    public mutating func freeze(at index: LogIndex?, into effects: inout [ReplicaEffect]) {
        freezeAt = index
        if keyspace.appliedIndex == index { freeze(into: &effects) }
    }

    mutating func freeze(into effects: inout [ReplicaEffect]) {
        freezeAt = nil
        effects.append(.frozen(keyspace))
    }

    /// Sets the peers that are out of service, so that leadership is not transferred to them.
    public mutating func setOutOfServicePeers(_ peers: [NodeID]) { raft.setOutOfServicePeers(peers) }

    /// Changes the state without a log entry, to test the consistency check.
    package mutating func injectDivergence(_ value: UInt8) { keyspace.injectDivergence(value) }
}
