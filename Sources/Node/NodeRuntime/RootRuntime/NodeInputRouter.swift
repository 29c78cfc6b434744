import Diagnostics
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Security
import Store
import Transport

/// Passes what the node's own threads report to the components that it concerns.
final class NodeInputRouter: EnvironmentAccess {
    let environment: NodeEnvironment
    private let doctor: Doctor
    private let gate: ConnectionGate
    private let datagrams: DatagramTransport
    private let serverSecrets: TLSCredentials?
    private let discovery: DiscoveryHandler
    private let peers: PeerClient
    /// Identifies the certificate that the channels to peers present.
    private var identity: Int?

    init(
        environment: NodeEnvironment, doctor: Doctor, gate: ConnectionGate, datagrams: DatagramTransport,
        serverSecrets: TLSCredentials?, discovery: DiscoveryHandler, peers: PeerClient
    ) {
        self.environment = environment
        self.doctor = doctor
        self.gate = gate
        self.datagrams = datagrams
        self.serverSecrets = serverSecrets
        identity = serverSecrets?.identityHash
        self.discovery = discovery
        self.peers = peers
    }

    func route(_ input: NodeInput) {
        switch input {
        case .clusterFound: discovery.recordClusterFound()
        case .addresses(let peer, let addresses):
            if let first = addresses.first { recordAddress(first.host, of: peer) }
            guard peer != memberList.localID else { return }
            if let first = addresses.first { datagrams.setAddress(first, of: peer) }
            peers.setAddresses(addresses, of: peer)
        case .lookup(let peer, let host, let took, let isFound):
            guard peer != memberList.localID else { return }
            let name = DNSStats(of: name(of: peer), authority: host, elapsed: took, isResolved: isFound)
            doctor.record(name, of: peer)
        case .secrets(let event): handleSecrets(event)
        case .audit(let event): report(event)
        }
    }

    private func recordAddress(_ address: String, of member: NodeID) {
        environment.memberList.setResolvedAddress(address, of: member)
        let local: MemberList.Member = memberList.localMember
        guard local.address != local.peerAddress?.host, CheckTarget.isLoopback(local.address),
            memberList.peers.contains(where: { $0.resolvedAddress.map(CheckTarget.isLoopback) == false })
        else { return }
        let routable: String = memberList.networks(NetworkInterface.all() ?? []).routableAddress
        environment.memberList.setResolvedAddress(routable, of: local.id)
    }

    private func handleSecrets(_ event: SecretReloader.Event) {
        if exchange(&identity, with: serverSecrets?.identityHash) != identity { peers.replaceChannels() }
        switch event {
        case .certificates:
            report(.notice(serverSecrets?.summary ?? ""))
            for warning in serverSecrets?.warnings(hasPeers: !memberList.peers.isEmpty) ?? [] {
                report(.warning(warning))
            }
        case .failure(let reason): report(.warning("keys and certificates stay as they were: \(reason)"))
        case .reloaded(let line, let hasFailed): report(hasFailed ? .warning(line) : .notice(line))
        case .keys(let keys):
            gate.keyring.update(keys)
            report(.notice("the cluster keys have changed: \(keys.count) keys are accepted"))
        }
    }
}
