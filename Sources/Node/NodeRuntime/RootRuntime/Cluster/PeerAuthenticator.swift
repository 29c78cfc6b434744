import Admission
import Consensus
import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store
import Transport

/// The values that peer authentication depends on. The event loop compares them with the previous values to
/// detect cheaply whether an update is needed.
struct PeerAuthenticationInputs: Equatable {
    var keyring = -1
    var isLeader = false
    /// Whether the node belongs to a cluster, which may have enabled authentication.
    var hasState: Bool = false
    var isAuthEnabled = false
    var hasBeenCurrent: Bool = false
    var accessVersion: UInt64 = 0
    var history = HistoryStamp()
    /// Whether the node has been up to date with a leader in the last five seconds.
    var isCurrent = false
}

/// Keeps the keyring, the gate, the peer transport and the datagram policy in sync with the replicated state.
final class PeerAuthenticator: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let gate: ConnectionGate
    private let admission: AdmissionControl
    private let datagrams: DatagramTransport
    private let peerChannel: any PeerChannel
    private let startedWithState: Bool
    /// Whether the peers have changed since the last update.
    private var hasNewPeers: Bool = false
    private var applied = PeerAuthenticationInputs()

    init(
        core: ReplicaCore, gate: ConnectionGate, admission: AdmissionControl, datagrams: DatagramTransport,
        peerChannel: any PeerChannel, formatLevels: FormatLevelManager
    ) {
        environment = core.environment
        self.core = core
        self.gate = gate
        self.admission = admission
        self.datagrams = datagrams
        self.peerChannel = peerChannel
        // The recorded level outlasts a log that was lost.
        startedWithState = core.raft.lastIndex > .zero || !OlderPeers.includes(formatLevels.persistedLevel)
        // Requests may arrive before the first update.
        if core.keyspace.access.isEnabled { gate.setAuthentication(enabled: true) }
    }

    func update() {
        let keyring = gate.keyring
        let inputs = PeerAuthenticationInputs(
            keyring: keyring.version, isLeader: core.isLeader,
            hasState: startedWithState || core.isServing,
            isAuthEnabled: core.keyspace.access.isEnabled,
            hasBeenCurrent: core.currentAsOf != nil,
            accessVersion: core.keyspace.access.version,
            history: core.keyspace.history,
            isCurrent: core.isReady
                || core.currentAsOf.map { now - $0 < .seconds(5) } == true)
        guard inputs != applied || hasNewPeers else { return }
        if inputs.keyring != applied.keyring {
            // If the transport's queue is full, the next event loop iteration tries again.
            guard peerChannel.post(.setHeaders(headers: peerHeaders(configuration, memberList, keyring)))
            else { return }
        }
        if inputs.accessVersion != applied.accessVersion || inputs.history != applied.history {
            keyring.update(RestoreProof(core.keyspace.access, history: inputs.history))
        }
        applied = inputs
        hasNewPeers = false
        gate.setAuthentication(enabled: admission.isAuthEnabled)
        keyring.set(localID: memberList.localID, history: inputs.history)
        let isRequired = inputs.isAuthEnabled || gate.awaitsAuthentication
        if isRequired != keyring.isRequired, isRequired || inputs.isCurrent { keyring.require(isRequired) }
        keyring.set(isOutOfDate: inputs.hasState && !inputs.isCurrent)
        let isConfidential = memberList.isEncrypted
        if inputs.isLeader, keyring.secret.map({ isConfidential && !$0.summary.isConfidential }) ?? true {
            keyring.generate(isConfidential: isConfidential)
        }
        let policy = datagramPolicy()
        datagrams.setPolicy(policy)
        // Datagrams must be encrypted but there is no key yet, so ask the peers for the peer secret. Without
        // a leader, no other traffic would trigger that exchange.
        if policy.encrypts, policy.keys.isEmpty {
            let skipped: Set<NodeID> = core.otherHosts
            for peer in memberList.peers where !skipped.contains(peer.id) { keyring.compare(with: peer.name) }
        }
    }

    private func datagramPolicy() -> DatagramPolicy {
        let keys = gate.keyring.keys.map(\.bytes)
        let secret = gate.keyring.datagramSecrets
        // While a cluster key is being rolled out, put the generated peer secret first, because it is the
        // only key that all nodes have.
        var policy = DatagramPolicy(keys: keys.isEmpty || configuration.allowsInsecure ? secret + keys : keys)
        policy.isMigrating = configuration.allowsInsecure
        let needsProof: Bool = gate.keyring.isRequired || gate.policy.isConfined
        guard configuration.tls != nil || !keys.isEmpty || needsProof else { return policy }
        policy.encrypts = true
        // With authentication, all nodes encrypt.
        policy.acceptsPlaintext = configuration.allowsInsecure && !needsProof
        return policy
    }

    /// Gives the keyring each peer's URL, and whether the peer is a member that may receive the peer secret.
    func updatePeers() {
        let agreed = core.node.replica.members.map(\.id)
        var peers: [String: PeerKeyring.Peer] = [:]
        for peer in memberList.peers {
            // Until the replicated state has a member list, the members are those named in `--cluster`.
            let isMember =
                agreed.isEmpty
                ? configuration.members.contains { $0.name == peer.name } : agreed.contains(peer.id)
            peers[peer.name] = PeerKeyring.Peer(id: peer.id, url: peer.url, isMember: isMember)
        }
        gate.keyring.update(peers)
        gate.update(memberList)
        hasNewPeers = true
    }
}

extension MemberList {
    /// Whether all requests between the members use TLS.
    var isEncrypted: Bool { members.allSatisfy { $0.url.hasPrefix("https:") } }
}
