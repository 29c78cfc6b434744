package import Primitives

/// What one replica knows about the health of a peer.
package struct MemberRecord {
    /// What gossip says about the peer's node.
    package enum Gossip {
        case alive
        /// No process of the node is known yet, and no probe has failed.
        case unseen
        case suspect
        /// Dead, departed or unknown.
        case gone
    }

    package let id: NodeID
    package var gossip: Gossip
    /// Whether the last request to the peer failed.
    package var isLinkFailing: Bool
    package var lastContact: Instant?

    package init(id: NodeID, gossip: Gossip, isLinkFailing: Bool, lastContact: Instant?) {
        self.id = id
        self.gossip = gossip
        self.isLinkFailing = isLinkFailing
        self.lastContact = lastContact
    }

    /// Whether the peer should get no new replica.
    package var isDoubtful: Bool { isLinkFailing || gossip == .suspect || gossip == .gone }

    /// Whether a change of the members must not count on the peer. A mere suspicion blocks no change.
    package var isMissing: Bool { isLinkFailing || gossip == .gone }

    /// Whether the peer responds neither over TCP nor by gossip.
    package func isUnreachable(from observer: MemberObserver, at now: Instant) -> Bool {
        if !isLinkFailing, let lastContact, now - lastContact <= observer.electionTimeout * 2 { return false }
        guard gossip == .alive else { return true }
        // A follower sends only to its leader, so the state of its other links is out of date. Without a
        // leader it trusts all links, because each election attempt tests them.
        if observer.isFollower { return (observer.leader == nil || observer.leader == id) && isLinkFailing }
        let silence: Instant.TimeAmount = now - max(lastContact ?? .zero, observer.lastCurrent)
        return isLinkFailing || silence > observer.electionTimeout * 3
    }
}

/// The replica that judges its peers.
package struct MemberObserver {
    let isFollower: Bool
    let leader: NodeID?
    /// When the replica was last known to be up to date, or started.
    let lastCurrent: Instant
    let electionTimeout: Instant.TimeAmount

    package init(isFollower: Bool, leader: NodeID?, lastCurrent: Instant, electionTimeout: Instant.TimeAmount)
    {
        self.isFollower = isFollower
        self.leader = leader
        self.lastCurrent = lastCurrent
        self.electionTimeout = electionTimeout
    }
}
