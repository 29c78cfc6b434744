import Consensus
public import Primitives
import Store

extension RaftNode {
    /// Sends the messages queued in this event loop iteration. They are piggybacked on responses to the
    /// peers' HTTP requests if possible, and otherwise sent in new requests.
    mutating func exchange(at now: Instant) {
        for index in links.indices {
            while let (request, messages, batch) = links[index].nextResponse(durable: durable, at: now) {
                let envelope = envelope(messages, batch, to: links[index].id)
                pending.append(.respond(request.id, envelope))
            }
            while let (messages, batch) = links[index].nextBatch(at: now) {
                let envelope = envelope(messages, batch, to: links[index].id)
                pending.append(.post(envelope))
            }
        }
    }

    /// Sends a request that does not wait for those in flight, and returns its batch number.
    mutating func postAhead(_ messages: [PeerMessage], link index: Int) -> UInt64 {
        let batch: UInt64 = links[index].nextBatch()
        let envelope: Envelope = envelope(messages, batch, to: links[index].id)
        pending.append(.post(envelope))
        return batch
    }

    /// Whether no message waits for a request to end. Mutating only because a copy of the node is expensive.
    package var hasSentAllMessages: Bool { mutating get { links.indices.allSatisfy { links[$0].isDrained } } }

    /// Wraps messages in an envelope for a peer. Mutating only because a nonmutating call would copy the
    /// whole node.
    public mutating func envelope(
        _ messages: [PeerMessage], _ batch: UInt64, to peer: NodeID
    ) -> Envelope {
        // A peer compares its log with the messages and the current history stamp. Those that waited since an
        // earlier term may describe overwritten entries, and would look like another cluster's.
        var messages: [PeerMessage] = messages
        let term: Term = replica.raft.term
        if messages.contains(where: { $0.describesLog(before: term) }) {
            messages.removeAll { $0.describesLog(before: term) }
        }
        var envelope = Envelope(
            cluster: cluster, from: localID, to: peer, incarnation: incarnation, batch: batch,
            messages: messages)
        envelope.level = replica.keyspace.agreedLevel
        envelope.history = replica.keyspace.history
        if envelope.history.id == nil { envelope.unappliedHistoryID = replica.unappliedIdentity() }
        return envelope
    }

    /// Records that the caller deliberately dropped a batch of peer messages or its response, so that the
    /// node stops waiting for the response. Does nothing for an unknown peer.
    public mutating func dropBatch(_ batch: UInt64, to peer: NodeID, isPartitioned: Bool) {
        guard let index = linkIndex(peer) else { return }
        links[index].lost(batch, isPartitioned: isPartitioned)
    }

    mutating func handle(
        request id: PeerRequestID, _ envelope: Envelope, _ now: Instant, _ wall: WallTime
    ) {
        guard let index = linkIndex(envelope.from) else { return }
        handle(envelope, link: index, now, wall)
        if leaderCheck.suspect == envelope.from { endLeaderCheck(suspect: nil, now, wall) }
        if !linkTests.byPeer.isEmpty { reportLinkFailures(to: envelope.from, now, wall) }
        links[index].hold(PeerLink.HeldRequest(id: id, since: now, releaseAfter: .max))
    }

    mutating func handle(_ envelope: Envelope, link index: Int, _ now: Instant, _ wall: WallTime) {
        var isOwnCluster = envelope.cluster == cluster
        if isPlanted(.heedsOtherClusters) { isOwnCluster = true }
        guard isOwnCluster, envelope.to == localID, envelope.from == links[index].id,
            acceptsHistory(of: envelope),
            links[index].record(envelope, at: now)
        else { return }
        if replica.limits.quiescenceDelay != nil { recordActivity(in: envelope, now, wall) }
        for message in envelope.messages where !links[index].isStale(message, of: envelope.batch) {
            if case .digest(let message) = message {
                receive(message, from: envelope.from, now, wall)
            } else if case .quiesce = message {
                receiveQuiesce(from: envelope.from, now, wall)
            } else if case .checkHeartbeats(let versions) = message {
                receiveCheckHeartbeats(versions)
            } else if case .checkReport(let bytes) = message {
                receiveCheckReport(bytes, from: envelope.from)
            } else if case .probe(let bytes) = message {
                receiveProbeMessage(bytes, from: envelope.from)
            } else if case .padding = message {
                if replica.raft.role != .leader { doubtLink(to: envelope.from) }
            } else if case .linkFailures(let count) = message {
                receiveLinkFailures(count, from: envelope.from)
            } else if case .transfer(envelope.from) = message, isImpaired(envelope.from) {
                // A node that balances leaders must not take back what it would have to hand over again.
                continue
            } else if leaderCheck.suspect == nil || !awaitsLeaderCheck(message, from: envelope.from, now) {
                step(.received(message, from: envelope.from), now, wall)
            }
        }
    }
}

extension PeerMessage {
    fileprivate func describesLog(before term: Term) -> Bool {
        guard case .consensus(let message) = self, message.term < term else { return false }
        switch message.body {
        case .append, .heartbeat, .installSnapshot: return true
        default: return false
        }
    }
}
