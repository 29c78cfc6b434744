import Consensus
package import Primitives
package import Store

/// What a replica contributes to its group's quorum.
package enum ReplicaState: UInt8, StringEnumValue {
    /// The replica is not open, has failed or is stopping.
    case unavailable = 1
    /// The replica is new or has lost its data, and may not vote until it has caught up.
    case rebuilding
    /// The replica has its data, but no leader confirms that it is up to date.
    case lagging
    /// The replica is up to date, but is not in the voting configuration.
    case learner
    case voting

    /// Whether the replica could take part in an election.
    var hasData: Bool { self != .unavailable && self != .rebuilding }
}

/// The state of one of a node's replicas.
package struct ReplicaHealth: FieldCodable, Equatable {
    package var group: GroupID = .first
    package var state: ReplicaState = .unavailable
    package var appliedIndex: UInt64 = 0
    package var isFetchingSnapshot: Bool = false
    package var isShortOfSpace: Bool = false
    package init() {}

    package init(
        group: GroupID, node: RaftNode, eligibility: VoteEligibility, maxLag: Instant.TimeAmount,
        at now: Instant
    ) {
        let raft: Raft = node.replica.raft
        let isCurrent: Bool =
            node.replica.currentAsOf.map { raft.isReady || raft.isQuiescent || now - $0 <= maxLag } ?? false
        self.group = group
        appliedIndex = node.replica.keyspace.appliedIndex.rawValue
        isFetchingSnapshot = raft.fetchedSnapshot != nil
        isShortOfSpace = node.replica.isShortOfSpace
        if node.isRemoved || node.outOfService != nil || node.replica.isStalled {
            state = .unavailable
        } else if eligibility.bootstrap != nil {
            state = .rebuilding
        } else if raft.abstains || !isCurrent {
            state = .lagging
        } else {
            // A joint configuration still needs a quorum of the old voters.
            let isPromoted: Bool =
                !raft.configuration.isJoint || raft.configuration.outgoing.contains(raft.id)
            state = raft.configuration.isVoter(raft.id) && isPromoted ? .voting : .learner
        }
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&group)
        try f.hidden(&state)
        try f.hidden(&appliedIndex)
        try f.hidden(&isFetchingSnapshot)
        try f.hidden(&isShortOfSpace)
    }
}

/// How far a replica's log reaches. A recovery compares the survivors by it.
package struct ReplicaPosition: FieldCodable, Equatable {
    package var group: GroupID = .first
    package var lastTerm: Term = .zero
    package var lastIndex: LogIndex = .zero
    /// The applied state. The log may have later entries.
    package var contents: RestoreJob.Contents = RestoreJob.Contents()
    package init() {}

    package init(group: GroupID, node: RaftNode) {
        let raft: Raft = node.replica.raft
        self.group = group
        lastTerm = raft.term(at: raft.lastIndex) ?? .zero
        lastIndex = raft.lastIndex
        contents = RestoreJob.Contents(of: node.replica.keyspace)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&group)
        try f.hidden(&lastTerm)
        try f.hidden(&lastIndex)
        try f.hidden(&contents)
    }
}

/// What a recovery must know about a replica that it replaces.
package struct ReplicaDetails: FieldCodable, Equatable {
    package var group: GroupID = .first
    package var history: HistoryID?
    package var shards: [ShardPosition] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&group)
        // Without shards, this is the encoding of the optional alone, which older releases read.
        var flags: UInt8 = (history == nil ? 0 : 1) | (shards.isEmpty ? 0 : 2)
        var id: HistoryID = history ?? .zero
        try f.hidden(&flags)
        if flags & 1 != 0 { try f.hidden(&id) }
        if flags & 2 != 0 { try f.hidden(&shards) }
        history = flags & 1 != 0 ? id : nil
    }
}

/// What `parley ns show` reports about a replica, or about a shard that it carries.
package struct ReplicaActivity: FieldCodable, Equatable {
    /// For a carried shard, its ID. Only the activity of its carrier has a term and a leader.
    package var group: GroupID = .first
    package var term: Term = .zero
    package var leader: NodeID?
    package var bytes: Int = 0
    package var requestsPerSecond: Int = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&group)
        try f.hidden(&term)
        try f.hidden(&leader)
        try f.hidden(&bytes)
        try f.hidden(&requestsPerSecond)
    }
}

/// A node's response to a peer that asks for the states of its replicas.
package struct ReplicaReport: FieldCodable, Equatable {
    /// The open replicas, including that of the root group.
    package var replicas: [ReplicaHealth] = []
    /// The groups that this node's catalogue assigns to the peer that asked.
    package var callerGroups: [GroupID] = []
    /// The members to which this node's last request failed.
    package var failedLinks: [NodeID] = []
    /// Whether the node has passed its startup checks.
    package var isReady: Bool = false
    /// The positions of the namespaces' replicas. They follow the other fields, if the release has them.
    package var positions: [ReplicaPosition] = []
    /// The replicas of the namespace that the peer has named, if any. They follow the positions.
    package var details: [ReplicaDetails] = []
    package var activities: [ReplicaActivity] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&replicas)
        try f.hidden(&callerGroups)
        try f.hidden(&failedLinks)
        try f.hidden(&isReady)
    }

    /// Ignores trailing bytes, so that a later release can add fields.
    package init(decoding bytes: [UInt8]) throws(ByteReaderError) {
        var reader: ByteReader = ByteReader(bytes)
        try self.init(reading: &reader)
        if !reader.isAtEnd { positions = try [ReplicaPosition](reading: &reader) }
        if !reader.isAtEnd { details = try [ReplicaDetails](reading: &reader) }
        if !reader.isAtEnd { activities = try [ReplicaActivity](reading: &reader) }
    }

    package func encode() -> [UInt8] {
        var writer: ByteWriter = ByteWriter()
        encode(into: &writer)
        positions.encode(into: &writer)
        details.encode(into: &writer)
        activities.encode(into: &writer)
        return writer.take()
    }

    package subscript(group: GroupID) -> ReplicaHealth {
        replicas.first { $0.group == group } ?? ReplicaHealth()
    }
}

/// The result of asking a node for its ``ReplicaReport``.
package enum NodeObservation: Sendable, Equatable {
    case report(ReplicaReport)
    /// The node has not responded, but may be running.
    case silent
    case down

    package var report: ReplicaReport? { if case .report(let report) = self { report } else { nil } }
}
