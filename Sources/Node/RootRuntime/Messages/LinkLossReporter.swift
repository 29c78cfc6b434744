import NodeServices
import NodeSettings
import NodeStorage
import Primitives
import ReplicaRuntime
import Store

/// Leaves a gap, through the log, in each inbox whose reliable messages this node has given up.
///
/// A file lists the inboxes that depend on this process's memory, and the next process does the same for
/// them. It needs no quorum, and no response waits for it.
final class LinkLossReporter: LoopComponent {
    /// An inbox stays in the file for at least this long, so that a steady flow causes no writes.
    private static let linger: Instant.TimeAmount = .milliseconds(250)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let inboxes: LinkInboxes
    private let outbox: Outbox
    private let submitter: CommandSubmitter
    private let process: UInt64
    private let files: AlternatingFiles<[String]>
    /// What the file should list.
    private var atRisk: Set<RowKey>
    /// The inboxes that were at risk since the last review.
    private var recent: Set<RowKey> = []
    /// The inboxes whose gap is on its way through the log.
    private var reporting: Set<RowKey> = []
    private var nextReview: Instant
    private var nextWrite: Instant = .never
    private var isChanged: Bool = false

    init(services: RequestServices) {
        (environment, core, inboxes) = (services.environment, services.core, services.inboxes)
        (outbox, submitter, process) = (services.outbox, services.submitter, services.shared.processID)
        files = AlternatingFiles(
            "inboxes", in: environment.configuration.dataDirectory, pool: services.shared.workers.maintenance,
            encode: { $0.encode(into: &$1) }, decode: { try [String](reading: &$0) })
        atRisk = Set((files.durable() ?? []).map(RowKey.inbox))
        outbox.losses.formUnion(atRisk)
        nextReview = atRisk.isEmpty ? .never : .zero
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in min(nextReview, nextWrite) }
        scheduler.on(.timers) { [self] in
            if nextReview <= now { review() }
            if nextWrite <= now { write() }
        }
    }

    func addRisk(to row: RowKey) {
        recent.insert(row)
        if atRisk.insert(row).inserted { (isChanged, nextWrite) = (true, now) }
        nextReview = min(nextReview, now + Self.linger)
    }

    func messageArrived(for name: String) {
        if !isKnownToLog(name) { addRisk(to: .inbox(name)) }
        nextReview = min(nextReview, now + Self.linger)
    }

    /// Lists exactly the inboxes that lose messages, when the node stops.
    func storeFinalList() {
        let names: [String] = Self.names(dependent)
        if files.isWriting || files.durable() ?? [] != names { try? files.write(names) }
    }

    /// ``LinkMessageReporter`` has made a record, which also outlasts this node's disk.
    private func isKnownToLog(_ name: String) -> Bool { core.keyspace.inbox(name)?.linkProcess == process }

    private var dependent: Set<RowKey> {
        let held: [String] = inboxes.names.filter { inboxes[$0].hasUnread && !isKnownToLog($0) }
        return reporting.union(outbox.losses).union(outbox.awaitedInboxes).union(held.map(RowKey.inbox))
    }

    private static func names(_ rows: Set<RowKey>) -> [String] { rows.compactMap(\.inboxName).sorted() }

    private func review() {
        if core.keyspace.hasInboxes { Self.names(outbox.losses.subtracting(reporting)).forEach(report) }
        let current: Set<RowKey> = dependent.union(exchange(&recent, with: []))
        if current != atRisk { (atRisk, isChanged, nextWrite) = (current, true, now) }
        nextReview = atRisk.isEmpty ? .never : now + Self.linger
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
        if !files.isWriting, exchange(&isChanged, with: false) || files.hasFailed {
            files.writeInBackground(Self.names(atRisk))
        }
        let isDone: Bool = !files.isWriting && !files.hasFailed && !isChanged
        nextWrite = isDone ? .never : now + (files.hasFailed ? .seconds(1) : .milliseconds(5))
    }
}
