import Admission
import Primitives
import Security
import Store

/// Serves the Maintenance service.
final class MaintenanceService {
    private static let alarmActions = ["GET", "ACTIVATE", "DEACTIVATE"],
        alarmTypes = ["NONE", "NOSPACE", "CORRUPT"]
    /// Each snapshot in progress keeps overwritten values in memory.
    private static let maxSnapshots = 2

    private let executor: CallExecutor
    private var snapshots: [SnapshotStream] = []

    init(_ executor: CallExecutor) { self.executor = executor }

    func serve(_ call: EtcdCall, _ fields: MessageReader) throws(EtcdError) {
        let administration = [RequiredPermission(.admin, .cluster)]
        switch call.method {
        case .status: status(call)
        case .alarm: try alarm(call, action: fields.choice(1, "action", of: Self.alarmActions))
        case .downgrade: throw .badDowngrade
        case .hash, .hashKV:
            let revision = try fields.int64(1, "revision")
            executor.authorize(call, administration) { [self] in
                hash(call, at: revision > 0 ? Revision(UInt64(revision)) : nil)
            }
        case .moveLeader:
            let target = NodeID(try fields.uint64(1, "targetID"))
            executor.authorize(call, administration) { [self] in moveLeader(call, to: target) }
        case .snapshot:
            call.heldPermissions = administration
            executor.authorize(call, administration) { [self] in
                executor.read(call) { [self] in snapshot(call) }
            }
        default:
            // The store has no file that could be fragmented.
            executor.authorize(call, administration) {
                call.send { _ in }
                call.finish()
            }
        }
    }

    private func status(_ call: EtcdCall) {
        let (status, header, keyspace) = (
            executor.replica.status, executor.replica.header, executor.replica.keyspace
        )
        let size = Int64(max(1, keyspace.memoryUsage.total))
        var errors = status.leader == nil ? [EtcdError.noLeader.message] : []
        if status.isOutOfSpace { errors.append("memberID:\(header.member) alarm:NOSPACE ") }
        executor.respond(call) { writer in
            writer.string(2, "version", EtcdServer.version)
            writer.int64(3, "dbSize", size)
            writer.uint64(4, "leader", status.leader?.rawValue ?? 0)
            writer.uint64(5, "raftIndex", status.commitIndex.rawValue)
            writer.uint64(6, "raftTerm", header.term)
            writer.uint64(7, "raftAppliedIndex", keyspace.appliedIndex.rawValue)
            writer.strings(8, "errors", errors)
            writer.int64(9, "dbSizeInUse", size)
            writer.bool(
                10, "isLearner", status.members.contains { $0.id.rawValue == header.member && $0.isLearner })
        }
    }

    private func alarm(_ call: EtcdCall, action: Int?) throws(EtcdError) {
        let isRaised = executor.replica.status.isOutOfSpace
        guard action == 0 || action == 2 && !isRaised else {
            throw EtcdError(
                .failedPrecondition, "alarms follow the free memory and disk space, and can't be set")
        }
        executor.respond(call) { writer in
            writer.messages(2, "alarms", isRaised ? [executor.replica.header.member] : []) { writer, member in
                writer.uint64(1, "memberID", member)
                writer.choice(2, "alarm", 1, of: Self.alarmTypes)
            }
        }
    }

    /// Hashes the keys as they are at one revision.
    private func hash(_ call: EtcdCall, at revision: Revision?) {
        let keyspace = executor.replica.keyspace
        let (current, compacted) = (keyspace.revision, keyspace.compactRevision)
        executor.compute(for: call, isSlow: true) {
            var checksum: UInt32 = 0
            return keyspace.forEach(in: .all, at: revision) { row in
                checksum = CRC32C.checksum(
                    MessageWriter.encode(.protobuf) { $0.keyValue(row) }, continuing: checksum)
                return true
            }.mapError(EtcdError.init).map { checksum }
        } then: { [executor] (checksum: UInt32) in
            executor.respond(call, at: current) { writer in
                writer.uint32(2, "hash", checksum)
                guard call.method == .hashKV else { return }
                writer.int64(3, "compact_revision", compacted == .zero ? -1 : Int64(compacted.rawValue))
            }
        }
    }

    private func moveLeader(_ call: EtcdCall, to target: NodeID) {
        let status = executor.replica.status
        guard status.leader?.rawValue == executor.replica.header.member else {
            return call.finish(.notLeader)
        }
        guard let member = status.members.first(where: { $0.id == target }), !member.isLearner else {
            return call.finish(.badTransferee)
        }
        call.audit([Array(member.name.utf8)])
        executor.replica.transferLeadership(to: target) { [executor] error in
            if let error { call.finish(error) } else { executor.respond(call) }
        }
    }

    // MARK: Snapshots

    private func snapshot(_ call: EtcdCall) {
        guard snapshots.count < Self.maxSnapshots else { return call.finish(.tooManyRequests) }
        // The caller may have no permission in other namespaces, and the response has no place for a warning.
        if !executor.replica.isNamespace, !executor.replica.keyspace.namespaces(limit: 1).isEmpty {
            executor.replica.warn(
                "an etcd snapshot contains only the default namespace: parley backup saves all of them")
        }
        let cluster = ClusterID(executor.replica.header.cluster)
        let stream = SnapshotStream(call, CheckpointWriter(executor.replica.keyspace, cluster: cluster))
        snapshots.append(stream)
        call.cleanUp = { [self] _ in snapshots.removeAll { $0 === stream } }
    }

    var hasWork: Bool { snapshots.contains { $0.call.hasCapacity } }

    func continueSnapshots() {
        for stream in snapshots where stream.call.hasCapacity { stream.sendNextChunk() }
    }
}

/// Streams a backup. etcdctl requires it to be padded to a multiple of 512 bytes and followed by its SHA-256.
private final class SnapshotStream {
    /// Some clients accept no message of more than 4 MiB.
    private static let blobBytes = 1 << 20

    let call: EtcdCall
    private var writer: CheckpointWriter
    private let digest = SHA256()
    private var size = 0

    init(_ call: EtcdCall, _ writer: CheckpointWriter) { (self.call, self.writer) = (call, writer) }

    func sendNextChunk() {
        let next = writer.next()
        var chunk = next ?? [UInt8](repeating: 0, count: -size & 511)
        digest.update(chunk)
        size += chunk.count
        if next == nil { chunk += digest.finish() }
        for start in stride(from: 0, to: chunk.count, by: Self.blobBytes) {
            call.send { $0.bytes(3, "blob", Array(chunk[start...].prefix(Self.blobBytes))) }
        }
        if next == nil { call.finish() }
    }
}
