import API
import Consensus
import NodeServices
import Platform
import Primitives
import Replication
import Store

/// A request that lists, creates or downloads backups.
struct BackupDownload {
    /// The maximum number of concurrent requests. Further ones are rejected.
    static let limit = 16
    /// The number of bytes read at a time.
    static let chunkBytes = 128 << 10
    /// Reading pauses while this many bytes are queued for the client.
    static let maxUnsentBytes = 64 << 10

    let query: BackupQuery
    let traits: RequestTraits
    /// The checkpoint or frozen copy that is being opened.
    var position: LogPosition?
    /// The byte range still to be sent; nil until the response has started.
    var remaining: Range<Int>?
    /// Whether the next chunk is being read.
    var isReading = false
}

/// Lists backups and streams them to clients at the pace at which each client reads. The backups are the
/// node's regular checkpoints (state snapshots), or frozen copies of a store that shares those with others.
package final class BackupDownloads: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let store: any BackedUpStore
    private let limits: BackupLimits
    private let transport: any ClientTransport
    private let backupQueue: WorkQueue<BackupCommand>
    private let responder: Responder
    private let longPolls: LongPollManager
    /// Backup downloads in progress.
    private var active: [RequestHandle: BackupDownload] = [:]

    init(
        store: any BackedUpStore, responder: Responder, backupQueue: WorkQueue<BackupCommand>,
        limits: BackupLimits, longPolls: LongPollManager
    ) {
        environment = store.core.environment
        core = store.core
        self.store = store
        self.limits = limits
        transport = responder.transport
        self.backupQueue = backupQueue
        self.responder = responder
        self.longPolls = longPolls
    }

    var deadline: Instant { hasReadyDownload ? .zero : .never }

    package var isEmpty: Bool { active.isEmpty }

    func serve(_ query: BackupQuery, _ plan: LocalPlan, on handle: RequestHandle) {
        switch query {
        case .list:
            guard begin(query, plan.traits, on: handle) else { return }
            backupQueue.deliver(store.hasCheckpoints ? .list(handle) : .listFrozen(handle, store.stay?.id))
        case .fetch(let id?, _):
            open(LogPosition(index: id.index, term: id.term), query, plan.traits, on: handle)
        case .create, .fetch(nil, _):
            let wanted = core.keyspace.appliedIndex
            resume(
                query, plan, holding: wanted,
                Waiter(
                    handle: handle, cause: .backup(query, plan, holding: wanted),
                    deadline: now + plan.freshness.timeout), isOver: false)
        }
    }

    /// Sends a backup that includes the entry `wanted`, as soon as one exists.
    func resume(
        _ query: BackupQuery, _ plan: LocalPlan, holding wanted: LogIndex, _ waiter: Waiter, isOver: Bool
    ) {
        guard store.hasCheckpoints else {
            return open(store.frozen.position, query, plan.traits, on: waiter.handle)
        }
        let newest = core.node.replica.checkpoint.position
        if newest.index >= wanted { return open(newest, query, plan.traits, on: waiter.handle) }
        guard !isOver else {
            return responder.reject(
                waiter.handle, .overloaded, plan.traits, detail: "the snapshot was not written in time")
        }
        // A checkpoint that is already being written may not include the entry `wanted`, so request another.
        core.node.requestCheckpoint(at: now, wall: wall)
        longPolls.park(waiter.handle, waiter.cause, until: waiter.deadline, plan.traits)
    }

    private func begin(
        _ query: BackupQuery, _ traits: RequestTraits, on handle: RequestHandle
    ) -> Bool {
        guard active.count < BackupDownload.limit, limits.downloadCount < BackupLimits.maxDownloads else {
            let limit: Int =
                active.count < BackupDownload.limit ? BackupLimits.maxDownloads : BackupDownload.limit
            responder.reject(
                handle, .overloaded, traits,
                detail: "too many snapshot downloads are in progress (the limit is \(limit))")
            return false
        }
        if active.updateValue(BackupDownload(query: query, traits: traits), forKey: handle) == nil {
            limits.downloadCount += 1
        }
        return true
    }

    private func open(
        _ position: LogPosition, _ query: BackupQuery, _ traits: RequestTraits, on handle: RequestHandle
    ) {
        guard begin(query, traits, on: handle) else { return }
        active[handle]?.position = position
        guard !store.hasCheckpoints else { return backupQueue.deliver(.open(handle, position)) }
        let current: FrozenState = store.frozen
        backupQueue.deliver(
            .openFrozen(handle, current.shard, position, current.position == position ? current : nil))
    }

    /// Handles a result from the backup thread.
    func handleReport(_ report: BackupReport, onDamage: (CheckpointReport) -> Void) {
        let handle = report.handle
        guard let download = active[handle] else { return }
        let traits = download.traits
        switch report.content {
        case .listed(let list):
            remove(handle)
            responder.send(
                handle,
                responder.api.render(backups: list, traits: traits, context: core.responseContext()))
        case .opened(let backup):
            guard case .fetch(_, let part) = download.query else {
                remove(handle)
                return responder.send(
                    handle,
                    responder.api.render(
                        created: backup, traits: traits, context: core.responseContext()))
            }
            sendHead(backup, part, traits, on: handle)
        case .chunk(let bytes):
            active[handle]?.isReading = false
            guard let rest = download.remaining, transport.write(handle, bytes) else {
                return remove(handle)
            }
            active[handle]?.remaining = rest.dropFirst(bytes.count)
            if bytes.count == rest.count { end(handle) }
        case .damaged(let position, let reason):
            remove(handle)
            responder.reject(
                handle, .snapshotNotFound, traits, detail: "the requested snapshot is damaged: try again")
            onDamage(.damaged(position, reason))
        case .notFound:
            remove(handle)
            guard download.remaining != nil else { return openSuccessor(of: download, on: handle) }
            // Close the connection, so that the client does not mistake the partial file for a complete one.
            transport.close(handle)
            responder.notifyClosed(handle)
        }
    }

    /// Newer checkpoints can replace the latest one before the backup thread has opened it.
    private func openSuccessor(of download: BackupDownload, on handle: RequestHandle) {
        let newest: LogPosition = core.node.replica.checkpoint.position
        switch download.query {
        case .create, .fetch(nil, _):
            guard store.hasCheckpoints, newest != download.position else { break }
            return open(newest, download.query, download.traits, on: handle)
        case .list, .fetch: break
        }
        responder.reject(handle, .snapshotNotFound, download.traits)
    }

    private func sendHead(
        _ backup: BackupInfo, _ part: BackupRange?, _ traits: RequestTraits, on handle: RequestHandle
    ) {
        var (head, bytes) = responder.api.head(
            of: backup, part, traits: traits, context: core.responseContext())
        guard !bytes.isEmpty else {
            remove(handle)
            return responder.send(handle, head)
        }
        responder.recordResponse(on: handle, head)
        responder.addHeaders(to: &head, for: handle)
        guard transport.beginStream(handle, head, length: bytes.count) else {
            return remove(handle)
        }
        if traits.flags.contains(.isHead) { return end(handle) }
        active[handle]?.remaining = bytes
    }

    private func end(_ handle: RequestHandle) {
        remove(handle)
        transport.endStream(handle)
    }

    func remove(_ handle: RequestHandle) {
        guard active.removeValue(forKey: handle) != nil else { return }
        limits.downloadCount -= 1
        backupQueue.deliver(.close(handle))
    }

    func removeAll() { for handle in Array(active.keys) { remove(handle) } }

    /// Starts reading the next chunk for each client that has consumed most of the previous one.
    func readNextPieces() {
        guard !active.isEmpty else { return }
        for (handle, download) in active where wantsPiece(handle, download) {
            guard let rest = download.remaining else { continue }
            active[handle]?.isReading = true
            backupQueue.deliver(.read(handle, rest.prefix(BackupDownload.chunkBytes)))
        }
    }

    /// Whether any download is ready for its next chunk.
    private var hasReadyDownload: Bool { !active.isEmpty && active.contains { wantsPiece($0.key, $0.value) } }

    private func wantsPiece(_ handle: RequestHandle, _ download: BackupDownload) -> Bool {
        download.remaining != nil && !download.isReading
            && transport.outputCount(of: handle) < BackupDownload.maxUnsentBytes
    }
}
