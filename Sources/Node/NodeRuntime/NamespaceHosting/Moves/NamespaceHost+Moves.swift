import Primitives
import ReplicaRuntime
import Store

extension NamespaceHost {
    /// Returns the entry that a moving shard will have in its destination.
    func destination(of entry: Namespace) -> Namespace? {
        entry.residence.destination.flatMap { groups[$0] }.map(entry.arrived(in:))
    }

    /// Returns a shard's entry in the group that serves it. This node's replicas may know of the end of a
    /// move before the catalogue does, and so may the node that has relayed a request.
    func location(of entry: Namespace, relayedTo group: GroupID? = nil) -> Namespace {
        guard entry.residence.destination != nil, let arrived = destination(of: entry) else { return entry }
        if let group { return group == arrived.group ? arrived : entry }
        let hasLeft: Bool =
            loops[entry.group]?.status.shards.hasSealed(entry) == true
            || loops[arrived.group]?.status.shards.serves(arrived.address) == true
        return hasLeft ? arrived : entry
    }
}
