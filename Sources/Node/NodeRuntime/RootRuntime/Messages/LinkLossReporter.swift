import Backups
import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Leaves a gap, through the log, in each inbox whose messages this node has given up.
///
/// A file records what depends on this process's memory, and the next process leaves the gaps for that. It
/// needs no quorum, and no response waits for it.
final class LinkLossReporter: EnvironmentAccess {
    /// What a restart would lose.
    private struct Risks: Equatable {
        var inboxes: Set<RowKey> = []
        /// The last event of each of the latest processes that have published.
        var lastEvents: [EventID] = []
        var causalPosition: [UInt8] = []

        static func read(_ reader: inout ByteReader) throws -> Risks {
            var risks: Risks = Risks(inboxes: Set(try [String](reading: &reader).map(RowKey.inbox)))
            risks.lastEvents = try [String](reading: &reader).compactMap { EventID($0) }
            risks.causalPosition = Array(try reader.sized())
            return risks
        }

        func encode(into writer: inout ByteWriter) {
            inboxes.compactMap(\.inboxName).sorted().encode(into: &writer)
            lastEvents.map(\.description).encode(into: &writer)
            writer.sized(causalPosition)
        }
    }

    /// An inbox stays in the file for at least this long, so that a steady flow causes no writes.
    private static let linger: Instant.TimeAmount = .milliseconds(250)
    private static let rememberedProcesses: Int = 4
    /// A broadcast has normally been confirmed by this age.
    private static let overdue: Instant.TimeAmount = .milliseconds(600)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let inboxes: LinkInboxes
    private let outbox: Outbox
    private let datagrams: DatagramTransport
    private let submitter: CommandSubmitter
    private let process: UInt64
    private let files: AlternatingFiles<Risks>
    /// What the last process has recorded.
    private let inherited: Risks
    /// What the file should have.
    private var risks: Risks {
        didSet { nextWrite = min(nextWrite, now) }
    }
    /// The inboxes that were at risk since the last review.
    private var recent: Set<RowKey> = []
    /// The inboxes whose gap is on its way through the log.
    private var reporting: Set<RowKey> = []
    private var nextReview: Instant
    private var nextWrite: Instant = .never

    init(
        core: ReplicaCore, inboxes: LinkInboxes, outbox: Outbox, datagrams: DatagramTransport,
        submitter: CommandSubmitter, processID: UInt64, workers: NodeWorkers
    ) {
        environment = core.environment
        self.core = core
        self.inboxes = inboxes
        self.outbox = outbox
        self.datagrams = datagrams
        self.submitter = submitter
        process = processID
        files = AlternatingFiles(
            "volatile", in: core.environment.configuration.dataDirectory,
            pool: workers.maintenance,
            encode: { $0.encode(into: &$1) }, decode: Risks.read)
        inherited = files.durable() ?? Risks()
        risks = inherited
        nextReview = inherited.inboxes.isEmpty ? .never : .zero
        outbox.losses.formUnion(inherited.inboxes)
        for id in inherited.lastEvents {
            datagrams.events.expectEvents(through: id, at: core.environment.now)
        }
        datagrams.links.resumeCausalBroadcasts(at: inherited.causalPosition)
    }

    var deadline: Instant { min(nextReview, nextWrite) }

    func advance() {
        if nextReview <= now { review() }
        if nextWrite <= now { write() }
    }

    func scheduleReview() { nextReview = min(nextReview, now + Self.linger) }

    func addRisk(to row: RowKey) {
        recent.insert(row)
        if !risks.inboxes.contains(row) { risks.inboxes.insert(row) }
        scheduleReview()
    }

    func messageArrived(for name: String) {
        if isKnownToLog(name) { scheduleReview() } else { addRisk(to: .inbox(name)) }
    }

    /// Records exactly what is lost, when the node stops.
    func storeFinalRisks() {
        let final: Risks = currentRisks(olderThan: .zero)
        if files.isWriting || files.durable() ?? Risks() != final { try? files.write(final) }
    }

    /// ``LinkMessageReporter`` has made a record, which also outlasts this node's disk.
    private func isKnownToLog(_ name: String) -> Bool { core.keyspace.inbox(name)?.linkProcess == process }

    /// A peer's broadcasts count only from an age on. Otherwise any crash would leave gaps at all nodes.
    private func currentRisks(olderThan age: Instant.TimeAmount) -> Risks {
        let time: Instant = Instant(nanoseconds: now.nanoseconds - age.nanoseconds)
        let names: [String] =
            inboxes.names.filter { !isKnownToLog($0) }
            + datagrams.links.peersAwaitingBroadcasts(sentBy: time).map(name(of:))
            + (datagrams.links.broadcast.hasUndelivered ? [configuration.name] : [])
        let events: [EventID] =
            inherited.lastEvents + [datagrams.events.events.lastPublished].compactMap(\.self)
        return Risks(
            inboxes: reporting.union(outbox.losses).union(outbox.awaitedInboxes).union(
                names.map(RowKey.inbox)),
            lastEvents: events.suffix(Self.rememberedProcesses),
            causalPosition: datagrams.links.broadcast.causalPosition)
    }

    private func review() {
        if core.keyspace.hasInboxes {
            outbox.losses.subtracting(reporting).compactMap(\.inboxName).sorted().forEach(report)
        } else {
            // Level 5 has no gaps, but a node that has just started may not know its level yet.
            outbox.losses.formIntersection(inherited.inboxes)
        }
        var current: Risks = currentRisks(olderThan: Self.overdue)
        current.inboxes.formUnion(exchange(&recent, with: []))
        if current != risks { risks = current }
        let isIdle: Bool =
            risks.inboxes.isEmpty && inboxes.byteCount == 0 && currentRisks(olderThan: .zero) == risks
        nextReview = isIdle ? .never : now + Self.linger
    }

    private func report(_ name: String) {
        let row: RowKey = .inbox(name)
        outbox.losses.remove(row)
        reporting.insert(row)
        submitter.submitInternal(ReportLostMessages { $0.inbox = name }, deadline: now + .seconds(5)) {
            [weak self] result in
            self?.reporting.remove(row)
            if case .failure = result { self?.outbox.losses.insert(row) }
        }
    }

    private func write() {
        if !files.isWriting {
            guard files.durable() ?? Risks() != risks else { return nextWrite = .never }
            files.writeInBackground(risks)
        }
        nextWrite = now + (files.hasFailed ? .seconds(1) : .milliseconds(5))
    }
}
