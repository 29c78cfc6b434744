// Keeps the keyring, the peer transport and the datagrams in step with the replicated state.
import Consensus
import Links
import NodeCore
import PeerTransport
import Primitives
import Replication
import Store

/// Everything that peer authentication depends on, so that a turn can tell cheaply whether to update it.
struct PeerAuthenticationInputs: Equatable {
    var keyring = -1
    var levels = 0
    var isLeader = false
    var canEncrypt = false
    var isAuthEnabled = false
    /// Whether the node has caught up with a leader since it started.
    var hasCaughtUp = false
}

extension NodeLoop {
    func followPeerAuthentication() {
        let inputs = PeerAuthenticationInputs(
            keyring: gate.keyring.version, levels: levels.version,
            isLeader: node.replica.raft.role == .leader,
            canEncrypt: writtenLevel >= .peerSecret, isAuthEnabled: node.replica.keyspace.access.isEnabled,
            hasCaughtUp: node.replica.currentAsOf != nil)
        guard inputs != peerAuthentication else { return }
        let keyring = gate.keyring
        if inputs.keyring != peerAuthentication.keyring {
            _ = peers.post(.say(headers: peerHeaders(configuration, roster, keyring)))
        }
        peerAuthentication = inputs
        let isRequired = inputs.canEncrypt && inputs.isAuthEnabled
        if isRequired != keyring.isRequired, isRequired || inputs.hasCaughtUp { keyring.require(isRequired) }
        let isConfidential = roster.members.allSatisfy { $0.url.hasPrefix("https:") }
        if inputs.isLeader, keyring.secret.map({ isConfidential && !$0.summary.isConfidential }) ?? true {
            keyring.generate(isConfidential: isConfidential)
        }
        let policy = datagramPolicy
        datagrams.use(keyring.keys, policy)
        // Without a leader nobody else would start the exchange.
        if policy.encrypts, policy.keys.isEmpty {
            for peer in roster.peers { keyring.compare(with: peer.name) }
        }
    }

    private var datagramPolicy: DatagramPolicy {
        let (keys, secret) = (
            gate.keyring.keys.map(\.bytes), gate.keyring.secret.map { [$0.text.bytes] } ?? []
        )
        var policy = DatagramPolicy(keys: keys.isEmpty || configuration.allowsInsecure ? keys + secret : keys)
        guard configuration.highestLevel >= .peerSecret,
            configuration.tls != nil || !keys.isEmpty || gate.keyring.isRequired
        else { return policy }
        policy.encrypts = true
        policy.acceptsClear = configuration.allowsInsecure || writtenLevel < .peerSecret
        guard writtenLevel < .peerSecret else { return policy }
        let older = node.links.indices.filter { levels[$0].map { $0.level < .peerSecret } ?? false }
        policy.clearPeers = Set(older.map { node.links[$0].id })
        return policy
    }

    /// Tells the keyring where the peers are, and which of them may have the secret.
    func sharePeersWithKeyring() {
        let agreed = node.replica.members.map(\.id)
        var peers: [String: PeerKeyring.Peer] = [:]
        for peer in roster.peers {
            // Until the state lists the members, they are those of `--cluster`.
            let isMember =
                agreed.isEmpty
                ? configuration.members.contains { $0.name == peer.name } : agreed.contains(peer.id)
            peers[peer.name] = PeerKeyring.Peer(url: peer.url, isMember: isMember)
        }
        gate.keyring.use(peers)
        peerAuthentication.levels = -1
    }

    /// Handles a peer's 403. It is normal for a moment after a start, until the secret has arrived.
    func noteRejection(by peer: NodeID) {
        gate.keyring.compare(with: name(of: peer))
        rejections = rejections.filter { now - $0.value.last < .seconds(3) }
        let first = rejections[peer]?.first ?? now
        rejections[peer] = (first, now)
        guard now - first > .seconds(1) else { return }
        let causes =
            !configuration.clusterKeys.isEmpty || configuration.tls != nil
            ? "the cluster keys differ, this node's certificate is not that of a node, or " : ""
        warn(
            of: peer,
            "refused messages with status 403: \(causes)authentication is enabled, and this node is not a "
                + "member there or can't be reached at its member URL")
    }
}
