import API
import HTTP
import Platform
import Primitives
import Replication
import Store
import Testing

@testable import Backups
@testable import NodeServices
@testable import NodeSettings
@testable import ReplicaRuntime

@Suite struct BackupCoordinatorTests {
    private let harness: ComponentHarness
    private let queue: WorkQueue<BackupCommand>

    init() throws {
        harness = try ComponentHarness {
            $0.scheduledBackups = try ScheduledBackups(
                to: $0.dataDirectory + "-backups", every: .seconds(3_600), count: 3, variables: { _ in nil })
        }
        queue = WorkQueue(capacity: 4)
    }

    private func start(reasonNotCurrent: String? = nil) throws -> BackupCoordinator {
        try BackupCoordinator(
            core: harness.base.core, submitter: harness.base.submitter, records: harness.base.records,
            writer: 7, uploads: makePool(), reasonNotCurrent: { reasonNotCurrent },
            queues: harness.base.queues)
    }

    private func run(_ backups: BackupCoordinator, after duration: Instant.TimeAmount) {
        harness.advance(by: duration)
        backups.advance()
    }

    @Test func `a due backup waits for a checkpoint, and fails if none is written`() throws {
        let backups = try start()
        #expect(backups.deadline <= harness.environment.startedAt + .seconds(10))
        run(backups, after: .seconds(10))
        // A worker lists the destination first.
        for _ in 0..<1_000 where backups.schedule?.isAudited == false {
            CurrentThread.sleep(for: .milliseconds(10))
            run(backups, after: .milliseconds(50))
        }
        #expect(backups.schedule?.requiredIndex == harness.core.keyspace.appliedIndex)
        #expect(queue.takeAll().isEmpty && backups.schedule?.failure == nil)
        run(backups, after: .seconds(61))
        #expect(backups.schedule?.failure != nil && harness.takeWarnings().count == 1)
    }

    @Test func `a node that is not current takes no backup, and warns once after a grace period`() throws {
        let backups = try start(reasonNotCurrent: "partitioned")
        run(backups, after: .seconds(10))
        #expect(harness.takeWarnings().isEmpty)
        run(backups, after: .seconds(5))
        run(backups, after: .seconds(5))
        #expect(harness.takeWarnings().map { $0.hasSuffix("partitioned") } == [true])
        #expect(queue.takeAll().isEmpty && backups.schedule?.requiredIndex == nil)
    }
}

@Suite struct BackupDownloadsTests {
    @Test func `concurrent downloads are limited, and a disconnect frees a slot`() throws {
        let harness = try ComponentHarness()
        let queue = WorkQueue<BackupCommand>(capacity: 64)
        let downloads = BackupDownloads(
            store: OwnBackupStore(
                core: harness.base.core, records: harness.base.records, queues: harness.base.queues),
            responder: harness.base.responder, backupQueue: queue, limits: BackupLimits(),
            longPolls: LongPollManager(
                core: harness.base.core, waiters: harness.base.waiters, outbox: harness.base.outbox,
                tracer: harness.base.tracer, responder: harness.base.responder,
                submitter: harness.base.submitter, rateLimits: harness.base.rateLimits))
        func list() throws -> RequestHandle {
            let (request, handle) = try harness.request(.get, "/health")
            guard case .local(let plan) = request.plan else { throw UnexpectedPlan() }
            downloads.serve(.list, plan, on: handle)
            return handle
        }
        let handles = try (0..<BackupDownload.limit).map { _ in try list() }
        #expect(queue.takeAll().count == BackupDownload.limit)
        #expect(harness.status(of: try list()) == 503)

        downloads.remove(handles[0])
        let accepted = try list()
        downloads.handleReport(BackupReport(handle: accepted, content: .listed([]))) { _ in
            Issue.record("no damage expected")
        }
        #expect(harness.status(of: accepted) == 200)
    }
}
