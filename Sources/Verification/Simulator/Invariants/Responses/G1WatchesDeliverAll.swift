import Consensus
import Primitives
import Replication
import Store
import Watches

/// A watch client receives every committed change since it started, exactly once, in order and grouped by
/// revision, or else a compaction notice. A few such clients ("consumers") move between nodes, resuming from
/// their last known revision.
///
/// Consumers do not affect the simulated run. They read at varying speeds and lose unread data when their
/// node dies.
final class WatchesDeliverAll: Invariant {
    static let name = "G1"
    static let summary =
        "A watch delivers every change exactly once and in order, even when resumed on another node."
    let eventKinds: SimulationEventKinds = [.applied, .started, .died, .ended]

    private struct Consumer {
        let request: WatchRequest
        /// The node that serves the consumer, or nil if it is disconnected.
        var node: Int?
        var token: UInt64 = 0
        /// All revisions up to this one were delivered or precede the watch.
        var delivered = Revision.zero
        var unread: [[UInt8]] = []
        var unreadBytes = 0
        /// Whether to notify the watch table once the consumer has read everything.
        var reportsDrain = false
        /// The number of changes received so far that belong to the revision following `delivered`.
        var partialCount = 0
    }

    private var tables: [WatchTable] = []
    private var consumers: [Consumer]
    private var lastToken: UInt64 = 0
    private var random: SeededRandom
    private var effects: [WatchEffect] = []

    init(seed: UInt64) {
        random = SeededRandom(seed: seed ^ 0x5157_a7c4_e502_11d3)
        func consumer(_ range: KeyRange) -> Consumer {
            let filter = WatchFilter(parts: [WatchRange(range: range)], format: .lines)
            return Consumer(request: WatchRequest(filter: filter, start: .now))
        }
        consumers = [
            consumer(.all), consumer(.all), consumer(KeyRange(start: [], end: Array("k3".utf8))),
            consumer(KeyRange(start: Array("k3".utf8), end: nil)),
        ]
    }

    private static let limits: WatchTable.Limits = {
        var limits = WatchTable.Limits()
        limits.unsent = 2000
        limits.minUnsent = 500
        limits.line = 300
        limits.slice = 1000
        limits.sliceChanges = 20
        limits.catchUpBytes = 3000
        limits.catchUpChanges = 60
        limits.sharedChanges = 30
        limits.sharedChunks = 60
        limits.removalsPerStep = 1
        limits.chunkCache = 4000
        return limits
    }()

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        while tables.count < observations.nodes.count {
            tables.append(WatchTable(limits: Self.limits, at: observations.time))
        }
        switch event {
        case .started(let node):
            for index in consumers.indices where consumers[index].node == nil {
                attach(index, to: node, observations)
            }
        case .died(let node, _):
            tables[node] = WatchTable(limits: Self.limits, at: observations.time)
            for index in consumers.indices where consumers[index].node == node {
                detach(index)
                if let other = observations.nodes.first(where: { $0.isAlive && $0.index != node }) {
                    attach(index, to: other.index, observations)
                }
            }
        case .applied(let node):
            if tables[node].isIdle { return }
            try serve(node, observations)
            if random.next(below: 64) == 0 { move(observations) }
        case .ended:
            for node in observations.nodes where node.isAlive { try finish(node.index, observations) }
        default: break
        }
    }

    // MARK: Connecting and disconnecting

    /// Moves a random consumer to a random node.
    private func move(_ observations: ClusterObservations) {
        let index = Int(random.next(below: UInt64(consumers.count)))
        let node = Int(random.next(below: UInt64(observations.nodes.count)))
        guard observations.nodes[node].isAlive, let old = consumers[index].node else { return }
        tables[old].remove(consumers[index].token)
        detach(index)
        attach(index, to: node, observations)
    }

    /// Disconnects a consumer, discarding unread data and any incomplete revision.
    private func detach(_ index: Int) {
        consumers[index].node = nil
        consumers[index].unread = []
        consumers[index].unreadBytes = 0
        consumers[index].reportsDrain = false
        consumers[index].partialCount = 0
    }

    private func attach(_ index: Int, to node: Int, _ observations: ClusterObservations) {
        guard let keyspace = observations.source?.keyspace(of: node) else { return }
        var request = consumers[index].request
        if consumers[index].delivered == .zero || consumers[index].delivered < keyspace.compactRevision {
            consumers[index].delivered = keyspace.revision
        } else {
            request.start = .from(consumers[index].delivered.next)
        }
        lastToken += 1
        consumers[index].token = lastToken
        consumers[index].node = node
        tables[node].add(
            lastToken, request, in: keyspace, at: observations.time, wall: Self.wall, into: &effects)
    }

    private static let wall = WallTime(milliseconds: 0)

    // MARK: Serving and reading

    private func serve(_ node: Int, _ observations: ClusterObservations, toTheEnd: Bool = false)
        throws(Violation)
    {
        guard let keyspace = observations.source?.keyspace(of: node) else { return }
        let now = observations.time
        reportUnsent(node)
        tables[node].step(keyspace, at: now, wall: Self.wall, into: &effects)
        for effect in effects {
            switch effect {
            case .send(let token, let chunk):
                guard let index = consumers.firstIndex(where: { $0.token == token }) else { continue }
                consumers[index].unread.append(chunk)
                consumers[index].unreadBytes += chunk.count
            case .end(let token): throw violation("watch stream \(token) ended unexpectedly")
            case .compacted(let token, _, let compact, _):
                guard let index = consumers.firstIndex(where: { $0.token == token }) else { continue }
                try read(index, observations)
                let delivered = consumers[index].delivered
                try require(
                    delivered < compact,
                    """
                    a watcher was told that revision \(compact) was compacted, although it had already \
                    reached revision \(delivered)
                    """
                )
                detach(index)
                attach(index, to: node, observations)
            }
        }
        effects.removeAll(keepingCapacity: true)
        for index in consumers.indices where consumers[index].node == node {
            if toTheEnd || random.next(below: 4) > 0 { try read(index, observations) }
        }
    }

    private func reportUnsent(_ node: Int) {
        for token in tables[node].takeReportRequests() {
            let index = consumers.firstIndex { $0.token == token }
            let isStuck = tables[node].report(token, unsent: index.map { consumers[$0].unreadBytes } ?? 0)
            if isStuck, let index { consumers[index].reportsDrain = true }
        }
        for index in consumers.indices where consumers[index].node == node {
            guard consumers[index].reportsDrain, consumers[index].unreadBytes == 0 else { continue }
            consumers[index].reportsDrain = tables[node].report(consumers[index].token, unsent: 0)
        }
    }

    private func finish(_ node: Int, _ observations: ClusterObservations) throws(Violation) {
        guard let keyspace = observations.source?.keyspace(of: node), !tables[node].isIdle else { return }
        for _ in 0..<10_000 {
            try serve(node, observations, toTheEnd: true)
            reportUnsent(node)
            if tables[node].deadline > observations.time { break }
        }
        for index in consumers.indices where consumers[index].node == node {
            try skip(index, upTo: keyspace.revision, observations)
        }
    }

    private func read(_ index: Int, _ observations: ClusterObservations) throws(Violation) {
        let chunks = consumers[index].unread
        consumers[index].unread = []
        consumers[index].unreadBytes = 0
        for chunk in chunks {
            for line in chunk.split(separator: UInt8(ascii: "\n")) {
                try check(Array(line), index, observations)
            }
        }
    }

    // MARK: Checks

    /// Checks the revision and the number of changes in one line of a watch stream. Other tests cover the
    /// line's contents.
    private func check(_ chunk: [UInt8], _ index: Int, _ observations: ClusterObservations) throws(Violation)
    {
        let delivered = consumers[index].delivered
        if let bookmark = Self.number(after: "{\"bookmark\":", in: chunk) {
            try require(
                bookmark >= delivered,
                "a watch bookmark for revision \(bookmark) arrived after the later revision \(delivered)")
            try require(
                consumers[index].partialCount == 0,
                "a watch bookmark for revision \(bookmark) arrived between the changes of one revision"
            )
            try skip(index, upTo: bookmark, observations)
            return
        }
        guard let revision = Self.number(after: "{\"revision\":", in: chunk) else { return }
        let name = "watcher \(index) on node \(consumers[index].node.map { "\($0 + 1)" } ?? "none")"
        try require(
            revision > delivered,
            "\(name) received revision \(revision) after it had already reached revision \(delivered)")
        let newest = observations.store.keyspace.revision
        try require(
            revision <= newest, "\(name) received revision \(revision), but only \(newest) is committed")
        try skip(index, upTo: revision.previous, observations)
        consumers[index].partialCount += Self.count("{\"type\":", in: chunk)
        if Self.ends(chunk, with: "\"more\":true}") { return }
        if let wanted = changes(of: revision, for: index, observations) {
            let got = consumers[index].partialCount
            try require(got == wanted, "\(name) received \(got) of \(wanted) changes of revision \(revision)")
        }
        consumers[index].partialCount = 0
        consumers[index].delivered = revision
    }

    /// Advances a consumer to `revision`, checking that no skipped revision matches its filter.
    private func skip(
        _ index: Int, upTo revision: Revision, _ observations: ClusterObservations
    ) throws(Violation) {
        while consumers[index].delivered < revision {
            let next = consumers[index].delivered.next
            let missing = changes(of: next, for: index, observations) ?? 0
            try require(missing == 0, "watcher \(index) missed revision \(next)")
            try require(
                consumers[index].partialCount == 0, "watcher \(index) received only part of revision \(next)"
            )
            consumers[index].delivered = next
        }
    }

    /// Returns the number of a revision's changes that match a consumer's filter, or nil if the revision was
    /// compacted.
    private func changes(of revision: Revision, for index: Int, _ observations: ClusterObservations) -> Int? {
        let store = observations.store.keyspace
        guard case .success(let changeIndices) = store.changeIndices(from: revision) else { return nil }
        let range = consumers[index].request.filter.parts[0].range
        var count = 0
        for change in changeIndices {
            guard store.changeRevision(at: change) == revision else { break }
            if range.contains(store.change(at: change).key) { count += 1 }
        }
        return count
    }

    private static func number(after start: StaticString, in chunk: [UInt8]) -> Revision? {
        let start = Array(start.description.utf8)
        guard chunk.starts(with: start) else { return nil }
        var number: UInt64 = 0
        for byte in chunk[start.count...] {
            guard byte >= 48, byte < 58 else { break }
            number = number * 10 + UInt64(byte - 48)
        }
        return Revision(number)
    }

    private static func ends(_ chunk: [UInt8], with end: StaticString) -> Bool {
        chunk.suffix(end.utf8CodeUnitCount).elementsEqual(end.description.utf8)
    }

    private static func count(_ text: StaticString, in chunk: [UInt8]) -> Int {
        let text = Array(text.description.utf8)
        var count = 0
        for index in chunk.indices where chunk[index] == text[0] && chunk[index...].starts(with: text) {
            count += 1
        }
        return count
    }
}
