import Admission
import Links
import NodeCore
import NodeServices
import NodeSettings
import PeerAuthentication
import PeerTransport
import Primitives
import ReplicaRuntime
import Store

/// The values that peer authentication depends on. The event loop compares them with the previous values to
/// detect cheaply whether an update is needed.
struct PeerAuthenticationInputs: Equatable {
    var keyring = -1
    var levels = 0
    var isLeader = false
    var level = FormatLevel.first
    var mayHaveUnprovenPeers = false
    var isAuthEnabled = false
    var hasBeenCurrent: Bool = false
    var accessVersion: UInt64 = 0
    var history = HistoryStamp()
    /// Whether the node has been up to date with a leader in the last five seconds.
    var isCurrent = false
}

/// Keeps the keyring, the gate, the peer transport and the datagram policy in sync with the replicated state.
final class PeerAuthenticator: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let gate: ConnectionAdmission
    private let admission: AdmissionControl
    private let datagrams: DatagramTransport
    private let peerChannel: any PeerChannel
    private let formatLevels: FormatLevelManager
    private var applied = PeerAuthenticationInputs()

    init(services: RequestServices, formatLevels: FormatLevelManager) {
        environment = services.environment
        core = services.core
        gate = services.gate
        admission = services.admission
        datagrams = services.datagrams
        peerChannel = services.peerChannel
        self.formatLevels = formatLevels
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.on(.afterEffects) { [self] in update() }
    }

    func update() {
        let keyring = gate.keyring
        let inputs = PeerAuthenticationInputs(
            keyring: keyring.version, levels: formatLevels.levels.version,
            isLeader: core.isLeader,
            level: max(formatLevels.persistedLevel, core.keyspace.agreedLevel),
            mayHaveUnprovenPeers: formatLevels.mayHaveUnprovenPeers,
            isAuthEnabled: core.keyspace.access.isEnabled,
            hasBeenCurrent: core.currentAsOf != nil,
            accessVersion: core.keyspace.access.version,
            history: core.keyspace.history,
            isCurrent: core.isReady
                || core.currentAsOf.map { now - $0 < .seconds(5) } == true)
        guard inputs != applied else { return }
        if inputs.keyring != applied.keyring {
            // If the transport's queue is full, the next event loop iteration tries again.
            guard peerChannel.post(.setHeaders(headers: peerHeaders(configuration, memberList, keyring)))
            else { return }
        }
        if inputs.accessVersion != applied.accessVersion || inputs.history != applied.history {
            keyring.update(RestoreProof(core.keyspace.access, history: inputs.history))
        }
        applied = inputs
        gate.setAuthentication(enabled: admission.isAuthEnabled)
        keyring.set(localID: memberList.localID, history: inputs.history)
        gate.requireKey(inputs.level >= .provenPeers || !inputs.mayHaveUnprovenPeers)
        let isRequired = inputs.level >= .peerSecret && inputs.isAuthEnabled || gate.awaitsAuthentication
        if isRequired != keyring.isRequired, isRequired || inputs.isCurrent { keyring.require(isRequired) }
        keyring.set(isOutOfDate: inputs.level >= .peerSecret && !inputs.isCurrent)
        let isConfidential = memberList.isEncrypted
        if inputs.isLeader, keyring.secret.map({ isConfidential && !$0.summary.isConfidential }) ?? true {
            keyring.generate(isConfidential: isConfidential)
        }
        let policy = datagramPolicy(at: inputs.level)
        datagrams.setKeys(keyring.keys, policy)
        // Datagrams must be encrypted but there is no key yet, so ask the peers for the peer secret. Without
        // a leader, no other traffic would trigger that exchange.
        if policy.encrypts, policy.keys.isEmpty {
            let skipped: Set<NodeID> = core.otherHosts
            for peer in memberList.peers where !skipped.contains(peer.id) { keyring.compare(with: peer.name) }
        }
    }

    private func datagramPolicy(at level: FormatLevel) -> DatagramPolicy {
        let keys = gate.keyring.keys.map(\.bytes)
        let secret = gate.keyring.datagramSecrets
        // While a cluster key is being rolled out, put the generated peer secret first, because it is the
        // only key that all nodes have.
        var policy = DatagramPolicy(keys: keys.isEmpty || configuration.allowsInsecure ? secret + keys : keys)
        policy.isMigrating = configuration.allowsInsecure
        guard configuration.maxFormatLevel >= .peerSecret,
            configuration.tls != nil || !keys.isEmpty || gate.keyring.isRequired
        else { return policy }
        policy.encrypts = true
        policy.acceptsPlaintext = configuration.allowsInsecure || level < .peerSecret
        guard level < .peerSecret else { return policy }
        // Find the peers whose format level is too old to decrypt datagrams. A level is forgotten when an
        // idle connection closes, so keep the previous decision for a peer whose level is unknown.
        let older = core.node.links.indices.filter { index in
            formatLevels.levels[index].map { $0.level < .peerSecret }
                ?? datagrams.policy.plaintextPeers.contains(core.node.links[index].id)
        }
        policy.plaintextPeers = Set(older.map { core.node.links[$0].id })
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
        applied.levels = -1
    }
}

extension MemberList {
    /// Whether all requests between the members use TLS.
    var isEncrypted: Bool { members.allSatisfy { $0.url.hasPrefix("https:") } }
}
