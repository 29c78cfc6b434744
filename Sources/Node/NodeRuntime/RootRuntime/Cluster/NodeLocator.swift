import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Security
import Transport

/// Locates the cluster's members for the root replica, and for everything else that is per process: name
/// resolution, datagrams, certificates and the peer secret.
final class NodeLocator: PeerLocator, EnvironmentAccess {
    let environment: NodeEnvironment
    private let slots: PeerSlots
    private let datagrams: DatagramTransport
    private let peerChannel: any PeerChannel
    private let serverSecrets: TLSCredentials?
    private let peerAuth: PeerAuthenticator
    private var resolver: DNSResolver

    init(
        environment: NodeEnvironment, datagrams: DatagramTransport, peerChannel: any PeerChannel,
        serverSecrets: TLSCredentials?, slots: PeerSlots, peerAuth: PeerAuthenticator, resolver: DNSResolver
    ) {
        self.environment = environment
        self.slots = slots
        self.datagrams = datagrams
        self.peerChannel = peerChannel
        self.serverSecrets = serverSecrets
        self.peerAuth = peerAuth
        self.resolver = resolver
    }

    func membersChanged(previousPeers before: [MemberList.Member], moved: [MemberList.Member]) {
        for member in moved where member.id != memberList.localID { resolve(member) }
        serverSecrets?.updateMembers(memberList)
        peerAuth.updatePeers()
        let peers = memberList.peers
        guard peers.map(\.id) != before.map(\.id) else { return }
        datagrams.updatePeers(memberList, at: now)
        slots.reserve()
        for old in before where memberList.member(old.id) == nil {
            resolver.stopResolving(old.id)
            report(.member("\(old.name) is no longer a member of the cluster"))
        }
        for peer in peers where !before.contains(where: { $0.id == peer.id }) {
            report(.member("\(peer.name) at \(peer.url) is now a member of the cluster"))
            resolve(peer)
        }
    }

    /// The peer's host name may now resolve to another address, or the peer may have moved.
    func relocate(_ peer: NodeID) {
        resolver.refresh(for: peer)
        if environment.memberList.switchURL(peer, at: now) != nil, let member = memberList.member(peer) {
            resolve(member)
        }
    }

    /// Starts resolving a peer at its current URL.
    private func resolve(_ peer: MemberList.Member) {
        // Drop the cached state of the old address, which would otherwise be used for the new one.
        _ = peerChannel.post(.forget(peer.id))
        peerAuth.updatePeers()
        do throws(SystemError) {
            try resolver.startResolving(peer.id, at: peer.url)
        } catch {
            report(.warning("can't start resolving \(peer.name) at \(peer.url): \(error)"))
        }
    }
}
