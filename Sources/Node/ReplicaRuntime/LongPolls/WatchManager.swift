import API
import HTTP
package import NodeServices
import NodeSettings
import Primitives
import Replication
import Store
package import Watches

/// Serves watches of keys: `WatchTable` decides what to send, and this class sends it.
package final class WatchManager: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let buffers: ResponseBuffers
    private let responder: Responder
    private let permissions: PermissionChecker
    private let staleness: StalenessPolicy
    private let streamer: StreamManager
    /// The open key watches.
    package private(set) var table: WatchTable
    private var effects: [WatchEffect] = []

    init(
        core: ReplicaCore, buffers: ResponseBuffers, responder: Responder, permissions: PermissionChecker,
        staleness: StalenessPolicy, streamer: StreamManager
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        self.buffers = buffers
        self.responder = responder
        self.permissions = permissions
        self.staleness = staleness
        self.streamer = streamer
        let shard: Int? = core.environment.configuration.namespace.flatMap { Namespace.split($0).shard }
        table = WatchTable(isShard: shard != nil, at: core.environment.startedAt)
    }

    var deadline: Instant {
        // `inout`, because reading the property would copy the table.
        func deadline(of table: inout WatchTable) -> Instant { table.deadline }
        // Watches are paused while the revision history is incomplete, so they need no deadline. The replica
        // schedules the work of completing that revision history.
        return core.keyspace.isHistoryComplete ? deadline(of: &table) : .never
    }

    var isEmpty: Bool { table.isEmpty }
    var handles: [RequestHandle] { table.tokens.map { RequestHandle(rawValue: $0) } }

    func format(of handle: RequestHandle) -> WatchFormat? { table.format(of: handle.rawValue) }
    func remove(_ handle: RequestHandle) { table.remove(handle.rawValue) }

    /// Starts a watch.
    func begin(
        _ handle: RequestHandle, _ head: consuming Response, _ request: WatchRequest, _ plan: ReadPlan
    ) {
        guard streamer.sendHead(handle, head, plan.traits, isFull: table.isFull) else { return }
        staleness.set(maxLag: plan.freshness.maxLag, on: handle)
        transport.limitUnsent(handle, to: Self.unsentInKernel)
        var request = request
        permissions.restrict(&request, on: handle)
        table.add(
            handle.rawValue, request, in: permissions.visibleKeyspace(on: handle), at: now,
            wall: staleness.bookmarkTime,
            into: &effects)
        performEffects()
        // Report the still unsent response head to the watch table, because a large first line may have to
        // wait until the head is sent.
        reportUnsent(on: handle)
    }

    /// Sends new events to the watches. The events come from the revision history, so nothing is sent while
    /// it is incomplete.
    func sendDue() {
        // `inout`, because reading the properties would copy the table and the store.
        func isDue(_ table: inout WatchTable) -> Bool {
            !table.isIdle && table.hasWork(upTo: core.keyspace.revision, at: now)
        }
        func step(_ keyspace: inout Keyspace, wall: WallTime) {
            table.step(keyspace, at: now, wall: wall, into: &effects)
        }
        guard isDue(&table), core.keyspace.isHistoryComplete else { return }
        for token in table.takeReportRequests() { reportUnsent(on: RequestHandle(rawValue: token)) }
        step(&core.borrowedKeyspace, wall: staleness.bookmarkTime)
        performEffects()
    }

    package var counts: (behind: Int, open: Int) { (table.unsyncedCount, table.count) }

    /// Reports a connection's unsent bytes to the watch table. If there are too many, the table is notified
    /// again when the buffer has drained.
    package func reportUnsent(on handle: RequestHandle) {
        if table.report(handle.rawValue, unsent: transport.outputCount(of: handle)) {
            transport.reportDrain(of: handle)
        }
    }

    /// The limit on a watch's unsent bytes in the socket buffer. By default the kernel would accept megabytes
    /// for each client that does not read, and the node would have to encode all of that data.
    private static var unsentInKernel: Int32 { 32 << 10 }

    /// Ends all watches at shutdown.
    func endAll() {
        table.endAll(at: now, wall: staleness.bookmarkTime, into: &effects)
        performEffects()
    }

    private func performEffects() {
        // Near the memory limit, batched output would make a fast client look like a slow one.
        let mayBatch = !effects.isEmpty && buffers.hasSpareMemory
        for effect in effects {
            switch effect {
            case .send(let token, let piece):
                let handle = RequestHandle(rawValue: token)
                let isAccepted =
                    buffers.mayBuffer(piece.count, on: handle)
                    && (mayBatch ? transport.writeBatched(handle, piece) : transport.write(handle, piece))
                if !isAccepted { abort(handle) }
            case .end(let token):
                transport.endStream(RequestHandle(rawValue: token))
            case .compacted(let token, let format, let compact, let current):
                let line = responder.api.compactedLine(
                    compact, current, format, context: core.responseContext())
                transport.endStream(RequestHandle(rawValue: token), line)
            }
        }
        effects.removeAll(keepingCapacity: true)
    }

    /// Ends a watch whose chunk could not be written, because the connection is closed or too much is unsent.
    private func abort(_ handle: RequestHandle) {
        guard let format = table.format(of: handle.rawValue) else {
            // The watch table has already ended this watch. Close the connection, because ending the stream
            // normally would hide the lost chunk from the client.
            guard transport.isStreaming(handle) else { return }
            transport.close(handle)
            return responder.notifyClosed(handle)
        }
        table.remove(handle.rawValue)
        let line = responder.api.slowConsumerLine(format, context: core.responseContext())
        transport.endStream(handle, line)
    }
}
