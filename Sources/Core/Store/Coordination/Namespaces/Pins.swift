// An operator may pin a namespace to keep its data in one place, so the cluster chooses no other node for it.

import Primitives

extension Keyspace {
    /// Returns why these nodes must keep their replicas; nil if they need not. A successor can take over from
    /// one of them in each namespace.
    func pinRejection(ofLeaving nodes: Set<NodeID>, hasSuccessor: Bool = false) -> NamespaceRejection? {
        guard rules.keepsPins else { return nil }
        for namespace in groups() where namespace.isPinned {
            let lost: [ReplicaAssignment] = namespace.desiredReplicas.filter { nodes.contains($0.node) }
            if let first = lost.dropFirst(hasSuccessor ? 1 : 0).first {
                return .pinned(firstShardName(in: namespace), node: first.nodeName)
            }
        }
        return nil
    }

    /// Pins the namespaces of the removed members to the one that replaces them.
    mutating func passPins(to successor: ClusterMember) {
        guard rules.keepsPins else { return }
        for var namespace in groups() where namespace.isPinned {
            let hosts: [NodeID] = namespace.desiredReplicas.map(\.node)
            guard hosts.contains(where: memberList.hasRemoved) else { continue }
            let members: [ClusterMember] = memberList.active.filter { hosts.contains($0.id) } + [successor]
            if namespace.isReady {
                namespace.assign(to: members, because: .request)
            } else {
                restartCreation(of: &namespace, on: members)
            }
            set(namespace)
        }
    }

    /// Returns a restored entry without its pin if its nodes differ from those in the catalogue.
    func endingBrokenPin(of entry: Namespace, in job: inout RestoreJob) -> Namespace {
        guard rules.keepsPins, entry.isPinned, let old = namespace(entry.name),
            Set(old.desiredReplicas.map(\.node)) != Set(entry.desiredReplicas.map(\.node))
        else { return entry }
        let warning: String =
            old.isCarried
            ? "the shards of '\(job.name)' that had unavailable nodes are no longer pinned: find them with "
                + "parley ns show, and pin them again with parley ns set --nodes"
            : "'\(job.name)' is no longer pinned, because some of its nodes are unavailable: "
                + "pin it again with parley ns set --nodes"
        if !job.warnings.contains(warning) { job.warnings.append(warning) }
        var unpinned: Namespace = entry
        unpinned.isPinned = false
        return unpinned
    }
}
