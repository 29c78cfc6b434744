import Consensus
public import Primitives
public import Replication
import Store
public import Wire

extension Node {
    /// Sends this iteration's messages to the peers: in responses to their requests if possible, otherwise in
    /// new requests.
    mutating func exchange(at now: Instant) {
        for place in links.indices {
            while let (request, messages, batch) = links[place].nextAnswer(durable: durable, at: now) {
                let envelope = envelope(messages, batch, to: links[place].id)
                pending.append(.answer(request.id, envelope, wantsJSON: request.wantsJSON))
            }
            while let (messages, batch) = links[place].nextBatch(at: now) {
                let envelope = envelope(messages, batch, to: links[place].id)
                pending.append(.post(envelope))
            }
        }
    }

    /// Returns a batch for a peer. Mutating only because a nonmutating call would copy the whole node.
    public mutating func envelope(
        _ messages: [PeerMessage], _ batch: UInt64, to peer: NodeID
    ) -> Envelope {
        var envelope = Envelope(
            cluster: cluster, from: own, to: peer, incarnation: incarnation, batch: batch, messages: messages)
        envelope.level = replica.keyspace.agreedLevel
        envelope.history = replica.keyspace.history
        if envelope.history.id == nil, let unapplied = replica.unappliedIdentity() {
            // The entry was proposed after the level was committed, so every member can read this.
            envelope.level = max(envelope.level, .historyIdentity)
            envelope.unappliedHistoryID = unapplied
        }
        return envelope
    }

    /// Records that the caller deliberately dropped a batch or its response, so that the node stops waiting
    /// for it. Does nothing for an unknown peer.
    public mutating func lose(_ batch: UInt64, to peer: NodeID, isCut: Bool) {
        guard let place = linkPlace(peer) else { return }
        links[place].lost(batch, isCut: isCut)
    }

    mutating func take(
        request id: PeerRequestID, _ envelope: Envelope, wantsJSON: Bool, _ now: Instant, _ wall: WallTime
    ) {
        guard let place = linkPlace(envelope.from) else { return }
        take(envelope, link: place, now, wall)
        links[place].hold(PeerLink.Held(id: id, since: now, releaseAfter: .max, wantsJSON: wantsJSON))
    }

    mutating func take(_ envelope: Envelope, link place: Int, _ now: Instant, _ wall: WallTime) {
        var isOwnCluster = envelope.cluster == cluster
        if isPlanted(.heedsOtherClusters) { isOwnCluster = true }
        guard isOwnCluster, envelope.to == own, envelope.from == links[place].id,
            acceptsHistory(of: envelope),
            links[place].note(envelope, at: now)
        else { return }
        for message in envelope.messages where !links[place].isOutdated(message, of: envelope.batch) {
            if case .digest(let message) = message {
                receive(message, from: envelope.from, now, wall)
            } else {
                step(.received(message, from: envelope.from), now, wall)
            }
        }
    }
}
