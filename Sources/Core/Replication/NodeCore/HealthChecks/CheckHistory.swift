// Heartbeats stay out of the log, so the leader tells the other voters when each check's period began. A new
// leader continues the periods that it knows. Whatever is in doubt is forgotten, and starts again in full.
//
// A heartbeat is reported before the read that confirms it, so a quorum knows it. The new leader may not be
// in that quorum; the others therefore reply to its first report with what they know.

import Consensus
package import Primitives
package import Store

/// For how long the TTLs and the deregistration periods of some checks have run.
package struct CheckReport: FieldCodable, Equatable {
    package struct Age: FieldCodable, Equatable {
        package var version: UInt64 = 0
        var milliseconds: UInt32 = 0
        package init() {}

        package init(of version: UInt64, since start: Instant, at now: Instant) {
            self.version = version
            milliseconds = UInt32(clamping: (now - start).milliseconds)
        }

        package func start(at now: Instant) -> Instant { now + .milliseconds(-Int(milliseconds)) }

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&version)
            try f.hidden(&milliseconds)
        }
    }

    package static let level: FormatLevel = FormatLevel(6)
    /// The number of checks in one report.
    package static let maxAges: Int = 2_048

    package var term: Term = .zero
    /// Numbers the leader's reports; 0 in a reply.
    package var sequence: UInt64 = 0
    /// Whether the leader has listed every check since it last set this.
    package var endsRound: Bool = false
    package var ages: [Age] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&term)
        try f.hidden(&sequence)
        try f.hidden(&endsRound)
        try f.hidden(&ages)
    }
}

/// When the periods of checks began, according to an unbroken sequence of reports.
package struct CheckHistory {
    /// The longest time without a report that an ordinary election explains. A longer one is an outage.
    let maxGap: Instant.TimeAmount
    /// By version. A check that a whole round has not listed is gone.
    private var starts: [UInt64: Instant] = [:]
    private var lastRound: [UInt64: Instant] = [:]
    private var last: (term: Term, sequence: UInt64)?
    /// When to call ``clear()``.
    package private(set) var expiry: Instant = .never

    package init(maxGap: Instant.TimeAmount) { self.maxGap = maxGap }

    func start(of version: UInt64) -> Instant? { starts[version] ?? lastRound[version] }

    package mutating func clear() { self = CheckHistory(maxGap: maxGap) }

    /// Adds heartbeats that a leader has received, but not reported.
    package mutating func recordHeartbeats(_ versions: [UInt64], at now: Instant) {
        for version in versions where start(of: version) != nil { starts[version] = now }
    }

    /// Returns nil if the report follows the last one, and otherwise what to reply to the leader.
    @discardableResult
    package mutating func record(_ report: CheckReport, at now: Instant) -> [CheckReport.Age]? {
        if expiry <= now { clear() }
        var reply: [CheckReport.Age]?
        if last?.term != report.term || last?.sequence != report.sequence &- 1 {
            let known: [UInt64: Instant] =
                last?.term == report.term ? [:] : starts.merging(lastRound) { newer, _ in newer }
            reply = known.map { CheckReport.Age(of: $0.key, since: $0.value, at: now) }
                .sorted { $0.version < $1.version }
            // A missed report may have had a heartbeat.
            clear()
        }
        last = (report.term, report.sequence)
        expiry = now + maxGap
        for age in report.ages { starts[age.version] = age.start(at: now) }
        if report.endsRound { lastRound = Swift.exchange(&starts, with: [:]) }
        return reply
    }
}

extension RaftNode {
    private static let maxCheckReports: Int = 1_024

    /// Sends the leader's report to the other voters, or a reply to the leader.
    package mutating func sendCheckReport(_ report: CheckReport, at now: Instant, wall: WallTime) {
        guard replica.keyspace.agreedLevel >= CheckReport.level else { return }
        var writer: ByteWriter = ByteWriter()
        report.encode(into: &writer)
        let message: PeerMessage = .checkReport(writer.take())
        for peer in links.map(\.id)
        where report.sequence == 0 ? peer == replica.raft.leader : replica.raft.configuration.isVoter(peer) {
            send(message, to: peer, at: now, wall: wall)
        }
    }

    mutating func receiveCheckReport(_ bytes: [UInt8], from sender: NodeID) {
        var reader: ByteReader = ByteReader(bytes[...])
        guard checkReports.count < Self.maxCheckReports, let report = try? CheckReport(reading: &reader),
            report.term == replica.raft.term,
            report.sequence == 0 ? replica.raft.role == .leader : sender == replica.raft.leader
        else { return }
        checkReports.append(report)
    }

    /// Mutating only because a nonmutating call would copy the node.
    package mutating func hasCheckMessages() -> Bool { !probeMessages.isEmpty || !checkReports.isEmpty }

    package mutating func takeCheckReports() -> [CheckReport] { Swift.exchange(&checkReports, with: []) }
}
