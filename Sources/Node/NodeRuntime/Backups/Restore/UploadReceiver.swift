import API
import Backups
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Passes the parts of uploaded backups to the threads that load them.
final class UploadReceiver: EnvironmentAccess {
    /// The bytes that have been received, or the reason why a part is rejected.
    typealias Completion = (Result<Int, Problem>) -> Void

    private static let pollInterval: Instant.TimeAmount = .milliseconds(2)
    /// For how long an unfinished upload keeps its memory without a further part.
    private static let idleTimeout: Instant.TimeAmount = .seconds(60)

    private struct Upload {
        let data: SeedUpload
        var lastPart: Range<Int> = 0..<0
        var isComplete: Bool = false
        var expiresAt: Instant
    }

    private struct Part {
        let group: GroupID
        /// Its result has the seed's contents if the part is the last one.
        let task: BackgroundTask<Result<RestoreJob.Contents?, RestoreJob.Failure>>
        let completion: Completion
    }

    let environment: NodeEnvironment
    private let root: RootReplica
    private let workers: NodeWorkers
    private let host: NamespaceHost
    private let builder: SeedBuilder
    private var uploads: [GroupID: Upload] = [:]
    private var running: Part?
    private(set) var deadline: Instant = .never

    init(root: RootReplica, workers: NodeWorkers, host: NamespaceHost, builder: SeedBuilder) {
        self.workers = workers
        environment = root.environment
        self.root = root
        self.host = host
        self.builder = builder
    }

    /// Whether a part is being loaded. The next one must wait, which bounds the threads and the memory.
    var isBusy: Bool { running != nil }

    func catalogueChanged() { if !uploads.isEmpty { deadline = .zero } }

    func receive(
        _ part: RestorePlan.UploadPart, of shard: RestoreJob.Shard, then completion: @escaping Completion
    ) {
        invariant(!isBusy, "two parts would be loaded at once")
        let group: GroupID = shard.entry.group
        let bytes: [UInt8] = part.request.body
        let range: Range<Int> = part.offset..<(part.offset + bytes.count)
        // The response to the last part may have been lost.
        if let known = uploads[group], known.isComplete || part.offset > 0 && !part.isFinal,
            known.lastPart == range
        {
            return completion(.success(range.upperBound))
        }
        guard uploads[group]?.isComplete != true else {
            return completion(.failure(Problem(.restoreConflict, "the shard's backup is already complete")))
        }
        if part.offset == 0 { begin(shard) }
        guard let upload = uploads[group], upload.lastPart.upperBound == part.offset else {
            let expected: Int = uploads[group]?.lastPart.upperBound ?? 0
            let detail: String = "the upload continues at offset \(expected); its node may have restarted"
            return completion(
                .failure(Problem(.restoreConflict, detail).with("offset", .number(UInt64(expected)))))
        }
        uploads[group]?.lastPart = range
        running = Part(
            group: group,
            task: BackgroundTask(on: workers.restores) { [data = upload.data, isFinal = part.isFinal] _ in
                Result { () throws(RestoreJob.Failure) in
                    try data.receive(bytes)
                    return isFinal ? try data.finish() : nil
                }
            }, completion: completion)
        deadline = now + Self.pollInterval
    }

    func advance() {
        guard deadline <= now else { return }
        if let part = running, let result = part.task.result {
            running = nil
            finish(part, result)
        }
        for (group, upload) in uploads where group != running?.group {
            let isExpected: Bool = host.pendingSeed(of: group) != nil
            if !isExpected || upload.expiresAt <= now { discard(group) }
        }
        deadline = isBusy ? now + Self.pollInterval : uploads.values.map(\.expiresAt).min() ?? .never
    }

    private func begin(_ shard: RestoreJob.Shard) {
        var stores: [ClusterID: String] = [memberList.cluster: Namespace.defaultName]
        for entry in host.catalogue.values {
            stores[Namespace.clusterID(of: entry.shardID, in: memberList.cluster)] = entry.name
        }
        discard(shard.entry.group)
        uploads[shard.entry.group] = Upload(
            data: SeedUpload(
                shard, loader: builder.loader, otherStores: stores.filter { $0.value != shard.sourceName }),
            expiresAt: now + Self.idleTimeout)
    }

    private func finish(_ part: Part, _ result: Result<RestoreJob.Contents?, RestoreJob.Failure>) {
        switch result {
        case .success(let contents):
            uploads[part.group]?.isComplete = contents != nil
            uploads[part.group]?.expiresAt = now + Self.idleTimeout
            builder.record(contents.map { .success($0) }, of: part.group)
            part.completion(.success(uploads[part.group]?.lastPart.upperBound ?? 0))
        case .failure(let failure):
            discard(part.group)
            builder.record(.failure(failure), of: part.group)
            part.completion(.failure(failure.problem))
        }
    }

    /// Freeing what was loaded takes too long for the event loop.
    private func discard(_ group: GroupID) {
        guard let data = uploads.removeValue(forKey: group)?.data else { return }
        workers.restores.run { data.discard() }
    }
}
