import Consensus
import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Records the failure of a node's machine in the root group, and copies it to the affected namespaces.
final class HostFailureMonitor: EnvironmentAccess {
    private static let interval: Instant.TimeAmount = .seconds(1)
    /// For how long a message proves that a node is alive, or that this node's copy is current.
    private static let maxSilence: Instant.TimeAmount = .seconds(5)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private var failures: HostFailures = HostFailures()
    private var nextCheck: Instant = .zero

    init(root: RootReplica, host: NamespaceHost) {
        environment = root.environment
        self.root = root
        self.host = host
    }

    /// Needs no deadline, because gossip wakes every node that has peers.
    func advance() {
        guard nextCheck <= now else { return }
        nextCheck = now + Self.interval
        let leavers: [(name: String, address: String)] = exchange(&root.core.silentLeavers, with: [])
        guard !environment.isStopping else { return }
        let recorded: [String] = root.core.keyspace.failedHosts
        for (name, address) in leavers where !recorded.contains(name) {
            failures.recordSilentRemoval(of: name, address: address, at: now)
        }
        if root.core.isReady { detect(recorded: recorded) } else { failures = HostFailures() }
        guard root.core.isReady || root.core.currentAsOf.map({ now - $0 < Self.maxSilence }) == true else {
            return
        }
        for replica in host.loops.all where replica.statistics.failedHosts ?? recorded != recorded {
            let action: SetFailedHosts = action(recorded, in: replica.statistics.activity.term)
            host.loops.run(on: replica) { $0.submit(action) }
        }
    }

    /// Gossip must agree with Raft, so that neither a cut link nor blocked datagrams fail a machine.
    private func detect(recorded: [String]) {
        let doubted: Set<NodeID> = root.replica.health.doubtedByGossip
        guard !doubted.isEmpty || !recorded.isEmpty || !failures.isIdle else { return }
        var heard: Set<NodeID> = [memberList.localID]
        for peer in root.core.raft.peers where peer.lastContact.map({ now - $0 < Self.maxSilence }) == true {
            heard.insert(peer.id)
        }
        let members: [HostFailures.Member] = memberList.members.map {
            HostFailures.Member(
                name: $0.name, address: $0.address,
                isAlive: heard.contains($0.id) ? true : doubted.contains($0.id) ? false : nil)
        }
        let failed: [String] = failures.update(members, recorded: recorded, at: now)
        guard failed != recorded else { return }
        root.submit(action(failed, in: root.core.raft.term))
        for name in failed where !recorded.contains(name) {
            report(
                .notice("the machine of \(name) has failed, and with it any Consul instances and sessions"))
        }
    }

    private func action(_ failed: [String], in term: Term) -> SetFailedHosts {
        var action: SetFailedHosts = SetFailedHosts()
        action.term = term
        action.failed = failed
        action.members = memberList.members.map(\.name)
        return action
    }
}
