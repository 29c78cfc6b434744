// Decides when a group is idle. The leader marks its heartbeats with `quiesce`, and a node that has or gets
// work sends `wake` to all of its peers.
import Consensus
public import Primitives
import Store

/// What a node has observed about its group's activity.
struct Activity: Sendable {
    /// A group with a timer that is due sooner stays awake, so that a lost leader does not delay the timer.
    static let timerHorizon = Instant.TimeAmount.seconds(60)

    var hasClients = false
    var lastActive = Instant.zero
    var lastIndex = LogIndex.zero
}

extension RaftNode {
    /// Tells the node whether requests or streams depend on it. Call it before the end of each turn.
    public mutating func setHasClients(_ hasClients: Bool) { activity.hasClients = hasClients }

    /// Tells the node whether clients can reach it yet. An outage lasts until they can.
    package mutating func setServesClients(_ isServing: Bool) { replica.delayGrace(!isServing) }

    /// Records activity, and wakes the group if it is quiescent.
    public mutating func wake(at now: Instant, wall: WallTime) {
        activity.lastActive = now
        guard replica.raft.isQuiescent else { return }
        replica.wake(at: now)
        sendWake(now, wall)
    }

    /// Mutating only because a nonmutating call would copy the node.
    mutating func isActivity(_ event: NodeEvent) -> Bool {
        switch event {
        case .write, .read, .transferLeadership: true
        default: false
        }
    }

    private mutating func sendWake(_ now: Instant, _ wall: WallTime) {
        for index in links.indices { send(.wake, to: links[index].id, at: now, wall: wall) }
    }

    /// Wakes this node before it handles a peer's messages, unless they are those of an idle group.
    mutating func recordActivity(in envelope: Envelope, _ now: Instant, _ wall: WallTime) {
        for message in envelope.messages {
            switch message {
            case .quiesce, .digest, .padding, .linkFailures: break
            case .wake:
                activity.lastActive = now
                replica.wake(at: now)
            case .consensus(let message):
                switch message.body {
                case .heartbeatResponse: break
                case .heartbeat: if !envelope.messages.contains(.quiesce) { replica.wake(at: now) }
                default: wake(at: now, wall: wall)
                }
            case .forward, .forwardRejected, .transfer, .inbox, .checkHeartbeats, .checkReport, .probe:
                wake(at: now, wall: wall)
            }
        }
    }

    /// Handles a leader's proposal to quiesce.
    mutating func receiveQuiesce(from peer: NodeID, _ now: Instant, _ wall: WallTime) {
        guard peer == replica.raft.leader else { return }
        // A follower sees activity a little later than its leader, so it needs less idle time.
        guard let delay = replica.limits.quiescenceDelay,
            isIdle(for: .milliseconds(Int(delay.milliseconds / 2)), now)
        else {
            replica.wake(at: now)
            return sendWake(now, wall)
        }
        replica.quiesce(at: now)
    }

    /// Quiesces a leader whose group is idle, and wakes a node that is no longer idle.
    mutating func updateQuiescence(after delay: Instant.TimeAmount, _ now: Instant, _ wall: WallTime) {
        if activity.hasClients || activity.lastIndex != replica.raft.lastIndex {
            activity.lastIndex = replica.raft.lastIndex
            return wake(at: now, wall: wall)
        }
        guard replica.raft.role == .leader else { return }
        if isIdle(for: delay, now), isGroupIdle(now, wall) {
            replica.quiesce(at: now)
        } else if replica.raft.isQuiescent {
            wake(at: now, wall: wall)
        }
    }

    private mutating func isIdle(for duration: Instant.TimeAmount, _ now: Instant) -> Bool {
        now - activity.lastActive >= duration && !activity.hasClients && outOfService == nil
            && !replica.raft.abstains && replica.keyspace.appliedIndex == replica.raft.lastIndex
    }

    private mutating func isGroupIdle(_ now: Instant, _ wall: WallTime) -> Bool {
        guard replica.isReady, replica.raft.transferTarget == nil, membershipChange.nextCheck == .never,
            replica.nextExpiry(at: now, wall: wall) > now + Activity.timerHorizon
        else { return false }
        // A peer that is down wakes the group with its pre-vote when it returns.
        return replica.raft.peers.allSatisfy { peer in
            peer.match == replica.raft.lastIndex || linkIndex(peer.id).map { links[$0].isFailing } == true
        }
    }

    /// Marks a quiescent leader's heartbeat, which has just been queued.
    mutating func markHeartbeat(_ message: PeerMessage, to peer: NodeID, _ now: Instant, _ wall: WallTime) {
        guard case .consensus(let message) = message, case .heartbeat = message.body else { return }
        send(.quiesce, to: peer, at: now, wall: wall)
    }
}
