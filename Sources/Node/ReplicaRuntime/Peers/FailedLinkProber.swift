import Consensus
import NodeSettings
import Primitives
import Replication

/// Probes the peers whose last request failed, and logs the links that fail their tests.
///
/// Followers send each other no Raft messages, so without a probe they would report a link as down long after
/// it has recovered.
final class FailedLinkProber: EnvironmentAccess {
    static let interval = Instant.TimeAmount.seconds(1)
    private static let maxLeaderSilence: Instant.TimeAmount = .seconds(5)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let probe: (NodeID) -> Void
    private var nextProbe = Instant.zero
    private var loggedPeers: [NodeID] = []
    private var loggedTerm: UInt64?

    init(environment: NodeEnvironment, core: ReplicaCore, probe: @escaping (NodeID) -> Void) {
        self.environment = environment
        self.core = core
        self.probe = probe
    }

    private func logLinkTests() {
        let previous: [NodeID] = exchange(&loggedPeers, with: core.node.unreachedPeers)
        for peer in loggedPeers where !previous.contains(peer) {
            report(
                .warning(
                    "\(name(of: peer)) is running, but requests to it fail, or large ones do: check "
                        + "firewalls, proxies and the MTU"))
        }
        guard exchange(&loggedTerm, with: core.node.unusableTerm) != loggedTerm else { return }
        report(
            .warning(
                "handing over leadership, because requests between this node and most voters fail, although "
                    + "heartbeats pass: check firewalls, proxies and the MTU"))
    }

    /// Needs no deadline, because gossip wakes every node that has peers at least once a second.
    func probeFailedLinks() {
        guard nextProbe <= now else { return }
        nextProbe = now + Self.interval
        logLinkTests()
        // The leader's heartbeats already probe every link.
        guard core.raft.leader != memberList.localID, !core.isRemoved else { return }
        for link in core.node.links where link.isFailing { probe(link.id) }
        // A learner never campaigns, so nothing else would reveal that it was removed in its absence.
        let silence: Instant.TimeAmount = now - (core.raft.lastLeaderContact ?? environment.startedAt)
        guard !policy.isMovable, silence > Self.maxLeaderSilence,
            !core.raft.configuration.isVoter(memberList.localID)
        else { return }
        core.raft.configuration.voters.forEach(probe)
    }
}
