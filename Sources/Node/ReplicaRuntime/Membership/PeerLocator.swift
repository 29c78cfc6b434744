package import NodeSettings
package import Primitives

/// Tells the transports where a replica's peers are.
package protocol PeerLocator: AnyObject {
    /// Called after the member list has changed. `moved` are the members with a new URL.
    func membersChanged(previousPeers: [MemberList.Member], moved: [MemberList.Member])
    /// Called when a peer was unreachable, or another node responded at its URL.
    func relocate(_ peer: NodeID)
}
