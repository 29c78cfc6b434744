import API
import HTTP
import NodeCore
import Platform
import Primitives
import Replication
import Store
import Testing
import Workers

@testable import NodeServices
@testable import ReplicaRuntime

@Suite struct LongReadSchedulerTests {
    private let node: ComponentHarness
    private let worker: WorkQueue<LongRead?> = WorkQueue(capacity: 2)

    init() throws { node = try ComponentHarness() }

    private func makeRead() throws -> LongRead {
        let (request, handle) = try node.request(.get, "/kv?prefix=a")
        guard case .read(let plan) = request.plan else { throw UnexpectedPlan() }
        return LongRead(
            handle: handle, plan: plan, keyspace: node.core.keyspace,
            context: node.core.responseContext(), deadline: .zero, isFinal: false)
    }

    private var started: [RequestHandle?] { worker.takeAll().map { $0?.handle } }

    @Test func `a read starts only after the event loop has received the previous result`() throws {
        var scheduler = LongReadScheduler(worker: worker)
        let reads = try (0..<3).map { _ in try makeRead() }
        let accepted = reads.map { scheduler.submit($0) }
        #expect(accepted == [true, true, true])
        for read in reads {
            #expect(started == [read.handle] && !scheduler.isIdle)
            scheduler.advance(isWaiting: node.transport.isWaiting)
        }
        #expect(started.isEmpty && scheduler.isIdle)
    }

    @Test func `nothing is rendered for a client that has left`() throws {
        var scheduler = LongReadScheduler(worker: worker)
        let reads = try (0..<3).map { _ in try makeRead() }
        for read in reads { _ = scheduler.submit(read) }
        node.transport.close(reads[1].handle)
        scheduler.advance(isWaiting: node.transport.isWaiting)
        #expect(started == [reads[0].handle, reads[2].handle])
    }

    @Test func `the number of waiting reads is limited`() throws {
        var scheduler = LongReadScheduler(worker: worker)
        let read = try makeRead()
        let accepted = (0..<1_000).count { _ in scheduler.submit(read) }
        #expect(accepted == LongReadScheduler.capacity + 1)
    }
}
