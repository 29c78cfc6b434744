public import Primitives

// Hashes of a node's Raft state. The model checker uses them to skip states that it has explored, and a test
// uses them to check that a seed reproduces its run.
//
// To keep the fields of Raft's components private, this file infers their values by calling mutating methods
// on copies.

/// A 128-bit hash of a state. States with equal digests are treated as equal.
public struct StateDigest: Hashable, Sendable {
    /// The upper 64 bits of the digest.
    public var high: UInt64
    /// The lower 64 bits of the digest.
    public var low: UInt64

    /// Creates a digest from its halves.
    public init(high: UInt64 = 0, low: UInt64 = 0) {
        self.high = high
        self.low = low
    }

    /// Adds two digests, each 64-bit half separately. Addition is commutative, so a sum can hash an unordered
    /// collection.
    public static func &+ (a: StateDigest, b: StateDigest) -> StateDigest {
        StateDigest(high: a.high &+ b.high, low: a.low &+ b.low)
    }

    /// Subtracts a digest; the inverse of `&+`.
    public static func &- (a: StateDigest, b: StateDigest) -> StateDigest {
        StateDigest(high: a.high &- b.high, low: a.low &- b.low)
    }
}

/// Computes digests with two lanes of folded multiplication (after wyhash, Wang Yi 2019). Unlike `Hasher`, it
/// gives the same result in every process and on every machine. Do not use it for untrusted data.
public struct StateHasher: Sendable {
    /// The mapping that leaves every node ID unchanged.
    public static let identityPermutation: UInt64 = 0x0706_0504_0302_0100

    private let permutation: UInt64
    private var first: UInt64 = 0x243f_6a88_85a3_08d3
    private var second: UInt64 = 0x1319_8a2e_0370_7344

    /// Creates an empty hasher that renames nodes: node ID `n` (up to 7) is hashed as byte `n` of
    /// `permutation`. This lets the model checker recognise states that differ only in node IDs.
    public init(permutation: UInt64 = StateHasher.identityPermutation) { self.permutation = permutation }

    /// An empty hasher with the same permutation.
    public var fresh: StateHasher { StateHasher(permutation: permutation) }

    /// Adds a number.
    public mutating func feed(_ number: UInt64) {
        let a = (first ^ number).multipliedFullWidth(by: 0x9e37_79b9_7f4a_7c15)
        first = a.high ^ a.low
        let b = (second &+ number).multipliedFullWidth(by: 0xe703_7ed1_a0b4_28db)
        second = b.high ^ b.low &+ number
    }

    /// Adds a Boolean.
    public mutating func feed(_ flag: Bool) { feed(flag ? 1 : 0) }

    /// Adds an optional node ID, mapped through the permutation.
    public mutating func feed(_ node: NodeID?) {
        let number = node?.rawValue ?? 0
        feed(number < 8 ? permutation >> (8 * number) & 0xff : number)
    }

    /// Adds a log position.
    public mutating func feed(_ position: LogPosition) {
        feed(position.index.rawValue)
        feed(position.term.rawValue)
    }

    /// Adds a digest.
    public mutating func feed(_ digest: StateDigest) {
        feed(digest.high)
        feed(digest.low)
    }

    /// Adds items, ignoring their order.
    public mutating func feedUnordered<Items: Sequence>(
        _ items: Items, _ feedOne: (inout StateHasher, Items.Element) -> Void
    ) {
        var sum = StateDigest()
        var count: UInt64 = 0
        for item in items {
            var hasher = fresh
            feedOne(&hasher, item)
            sum = sum &+ hasher.digest
            count += 1
        }
        feed(count)
        feed(sum)
    }

    /// The digest of everything added so far.
    public var digest: StateDigest {
        func mixed(_ lane: UInt64, _ other: UInt64) -> UInt64 {
            var z = lane ^ other >> 32 ^ other << 32
            z = (z ^ z >> 30) &* 0xbf58_476d_1ce4_e5b9
            z = (z ^ z >> 27) &* 0x94d0_49bb_1331_11eb
            return z ^ z >> 31
        }
        return StateDigest(high: mixed(first, second), low: mixed(second &+ 1, first))
    }
}

// MARK: Messages

extension Configuration {
    /// Adds the voters, outgoing voters and learners to `hasher`.
    public func feed(_ hasher: inout StateHasher) {
        for nodes in [voters, outgoing, learners] { hasher.feedUnordered(nodes) { $0.feed($1) } }
    }
}

extension SnapshotReference {
    /// Adds the snapshot's position and configuration to `hasher`.
    public func feed(_ hasher: inout StateHasher) {
        hasher.feed(position)
        configuration.feed(&hasher)
    }
}

extension Entry {
    /// Adds the entry's position and content to `hasher`.
    public func feed(_ hasher: inout StateHasher) {
        hasher.feed(index.rawValue)
        hasher.feed(term.rawValue)
        hasher.feed(UInt64(kind.rawValue))
        if kind == .configuration, let configuration = try? Configuration(decoding: payload) {
            return configuration.feed(&hasher)
        }
        hasher.feed(UInt64(payload.count))
        hasher.feed(fnv1a(payload))
    }
}

extension Message {
    /// Adds the sender, receiver, term and body to `hasher`.
    public func feed(_ hasher: inout StateHasher) {
        hasher.feed(from)
        hasher.feed(to)
        hasher.feed(term.rawValue)
        switch body {
        case .append(let append):
            hasher.feed(1)
            hasher.feed(append.previous)
            hasher.feed(append.commit.rawValue)
            hasher.feed(UInt64(append.entries.count))
            for entry in append.entries { entry.feed(&hasher) }
        case .appendResponse(let response): response.feed(&hasher)
        case .heartbeat(let heartbeat):
            hasher.feed(4)
            hasher.feed(heartbeat.commit.rawValue)
            hasher.feed(heartbeat.round)
            hasher.feed(heartbeat.leaderCommit.rawValue)
        case .heartbeatResponse(let round):
            hasher.feed(5)
            hasher.feed(round)
        case .voteRequest(let request):
            hasher.feed(request.isPreVote ? 6 : request.isTransfer ? 7 : 8)
            hasher.feed(request.last)
        case .voteResponse(let response):
            hasher.feed(response.isPreVote ? 9 : 10)
            hasher.feed(response.granted)
        case .installSnapshot(let reference):
            hasher.feed(11)
            reference.feed(&hasher)
        case .timeoutNow: hasher.feed(12)
        case .readIndexRequest(let token):
            hasher.feed(13)
            hasher.feed(token)
        case .readIndexResponse(let token, let index):
            hasher.feed(index == nil ? 14 : 15)
            hasher.feed(token)
            hasher.feed(index?.rawValue ?? 0)
        }
    }
}

extension AppendResponse {
    fileprivate func feed(_ hasher: inout StateHasher) {
        hasher.feed(previous)
        switch outcome {
        case .matched(let index):
            hasher.feed(2)
            hasher.feed(index.rawValue)
        case .rejected(let hint, let last):
            hasher.feed(3)
            hasher.feed(hint)
            hasher.feed(last.rawValue)
        }
    }
}

// MARK: Nodes

extension Raft {
    /// Hashes the state that determines this node's future behaviour, excluding its options.
    ///
    /// If `now` is nil, absolute times and the random generator's state are included, so that two runs can be
    /// compared.
    ///
    /// Otherwise times are relative to `now`, and the last leader contact counts only while it can block a
    /// vote. The generator is omitted, so each timeout range in the options must contain a single value.
    /// Pending disk writes are hashed by content, not by sequence number. The caller must hash the writes in
    /// flight.
    public func feed(_ hasher: inout StateHasher, relativeTo now: Instant?) {
        let clock = DigestClock(now: now)
        hasher.feed(id)
        hasher.feed(role.ordinal)
        hasher.feed(term.rawValue)
        hasher.feed(vote)
        hasher.feed(leader)
        hasher.feed(commit.rawValue)
        hasher.feed(announcedCommit.rawValue)
        log.feed(&hasher)
        hasher.feed(sizes.first.rawValue)
        hasher.feed(UInt64(sizes.bytes(in: sizes.first..<max(sizes.first, log.lastIndex.next))))
        hasher.feed(UInt64(sizes.bytes(after: commit)))
        durability.feed(&hasher)
        snapshot.feed(&hasher)
        hasher.feed(UInt64(configurations.count))
        for indexed in configurations {
            hasher.feed(indexed.index.rawValue)
            indexed.configuration.feed(&hasher)
        }
        if role != .leader { clock.feed(until: electionDeadline, &hasher) }
        if now == nil {
            hasher.feed(leaderContact.map { UInt64(bitPattern: $0.nanoseconds) } ?? 1)
            var copy = generator
            hasher.feed(copy.next())
        } else {
            clock.feed(since: leaderContact, noMoreThan: options.electionTimeout.lowerBound, &hasher)
        }
        hasher.feed(isLeaderDisconnected)
        if abstains {
            hasher.feed(leaderMatchIndex.rawValue)
            for (request, _) in postponedVoteRequests { request.feed(&hasher) }
        }
        if isStorageDegraded { hasher.feed(hasDeferredCampaign) }
        hasher.feed(commitFloor.index.rawValue)
        hasher.feed(commitFloor.term.rawValue)
        hasher.feed(fetch == nil)
        fetch?.reference.feed(&hasher)
        hasher.feed(fetch?.from)
        forwardedReads.feed(&hasher, clock)
        hasher.feed(candidacy == nil)
        candidacy?.feed(&hasher, configuration.members)
        hasher.feed(leadership == nil)
        leadership?.feed(&hasher, clock, options)
    }
}

/// Adds times to a hasher: relative to `now`, or as absolute times if `now` is nil.
private struct DigestClock {
    let now: Instant?

    /// Hashes a deadline. A past deadline counts as due now.
    func feed(until instant: Instant, _ hasher: inout StateHasher) {
        guard let now, instant != .never else { return hasher.feed(UInt64(bitPattern: instant.nanoseconds)) }
        hasher.feed(UInt64(max(0, (instant - now).nanoseconds)))
    }

    /// Hashes a past time, with its age capped at `limit`.
    func feed(since instant: Instant?, noMoreThan limit: Instant.TimeAmount, _ hasher: inout StateHasher) {
        guard let instant else { return hasher.feed(.max) }
        guard let now else { return hasher.feed(UInt64(bitPattern: instant.nanoseconds)) }
        hasher.feed(UInt64(max(0, min((now - instant).nanoseconds, limit.nanoseconds))))
    }
}

extension Role {
    /// A distinct number for each role.
    fileprivate var ordinal: UInt64 {
        switch self {
        case .follower: 1
        case .preCandidate: 2
        case .candidate: 3
        case .leader: 4
        }
    }
}

extension LogTerms {
    /// Hashes the log's start position, and the end of each run of entries with the same term, newest run
    /// first.
    fileprivate func feed(_ hasher: inout StateHasher) {
        hasher.feed(base)
        var end = last
        hasher.feed(end)
        while end.index > base.index {
            end = lastPosition(notAfter: LogPosition(index: end.index, term: end.term.previous))
            hasher.feed(end)
        }
    }
}

extension Durability {
    fileprivate func feed(_ hasher: inout StateHasher) {
        hasher.feed(term.rawValue)
        hasher.feed(vote)
        hasher.feed(index.rawValue)
        hasher.feed(isHardStateDirty)
        hasher.feed(resetTo == nil)
        if let resetTo { hasher.feed(resetTo) }
        hasher.feed(UInt64(entries.count))
        for entry in entries { entry.feed(&hasher) }
        hasher.feed(UInt64(messages.count))
        for message in messages { message.feed(&hasher) }
    }
}

extension ForwardedReads {
    fileprivate func feed(_ hasher: inout StateHasher, _ clock: DigestClock) {
        hasher.feed(UInt64(waiting.count))
        for token in waiting { hasher.feed(token) }
        hasher.feed(UInt64(groups.count))
        for group in groups {
            hasher.feed(group.number)
            clock.feed(until: group.deadline, &hasher)
            for token in group.tokens { hasher.feed(token) }
        }
        var copy = self
        copy.add(0)
        hasher.feed(copy.takeGroup(deadline: .never) ?? 0)
    }
}

extension ReadRounds {
    fileprivate func feed(_ hasher: inout StateHasher) {
        hasher.feed(number)
        hasher.feed(index.rawValue)
        var rest = self
        let inFlight = rest.takeInFlight()
        hasher.feed(UInt64(inFlight.count))
        for request in inFlight { request.feed(&hasher) }
        hasher.feed(UInt64(rest.count))
        rest.abandon { $0.feed(&hasher) }
    }
}

extension ReadRounds.Request {
    fileprivate func feed(_ hasher: inout StateHasher) {
        hasher.feed(from)
        hasher.feed(token)
    }
}

extension Candidacy {
    /// Hashes each voter's response. The votes are private, so each is inferred by checking the election
    /// result for a quorum of that voter alone.
    fileprivate func feed(_ hasher: inout StateHasher, _ members: [NodeID]) {
        hasher.feed(isPreVote)
        hasher.feedUnordered(members) { hasher, node in
            hasher.feed(node)
            let quorum = Quorum(voters: [node])
            hasher.feed(isWon(quorum))
            hasher.feed(isLost(quorum))
        }
    }
}

extension Leadership {
    fileprivate func feed(_ hasher: inout StateHasher, _ clock: DigestClock, _ options: Raft.Options) {
        hasher.feed(termStart.rawValue)
        clock.feed(until: nextHeartbeat, &hasher)
        hasher.feed(mayCommit)
        reads.feed(&hasher)
        hasher.feed(transfer?.target)
        clock.feed(until: transfer?.deadline ?? .never, &hasher)
        hasher.feedUnordered(peers) { hasher, peer in
            peer.feed(&hasher, clock, since: since, options)
        }
    }
}

extension Progress {
    fileprivate func feed(
        _ hasher: inout StateHasher, _ clock: DigestClock, since: Instant, _ options: Raft.Options
    ) {
        hasher.feed(id)
        hasher.feed(isLearner)
        switch state {
        case .probe: hasher.feed(1)
        case .replicate: hasher.feed(2)
        case .snapshot: hasher.feed(3)
        }
        hasher.feed(match.rawValue)
        hasher.feed(next.rawValue)
        hasher.feed(commitSent.rawValue)
        hasher.feed(round)
        clock.feed(
            since: lastContact ?? since, noMoreThan: options.electionTimeout.upperBound, &hasher)
        let retries = countedRetries
        hasher.feed(UInt64(retries))
        let timeout = options.heartbeatInterval * (2 << retries)
        clock.feed(since: awaitingSince, noMoreThan: timeout, &hasher)
        hasher.feed(UInt64(window.count))
        hasher.feed(UInt64(window.bytes))
        hasher.feed(window.hasUnknownSize)
        guard clock.now != nil, !window.isEmpty else { return }
        var count = window.count
        for index in match.rawValue..<next.rawValue {
            var rest = window
            rest.free(upTo: LogIndex(index))
            if rest.count < count { hasher.feed(index) }
            count = rest.count
        }
    }

    /// The number of consecutive response timeouts. It is capped at three, because the retry backoff stops
    /// doubling there.
    private var countedRetries: Int {
        for retries in 0..<3 {
            var copy = self
            copy.sentProbe(at: .zero)
            copy.retryIfTimedOut(Instant.TimeAmount(nanoseconds: 1), at: Instant(nanoseconds: 1 << retries))
            if copy.awaitingSince == nil { return retries }
        }
        return 3
    }
}
