import API
import Consensus
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Store
import Transport

/// Serves checkpoints to peers, and fetches the leader's snapshot no faster than the disk can store it.
final class SnapshotTransfer: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let peerChannel: any PeerChannel
    private let checkpointQueue: WorkQueue<CheckpointCommand>
    private let mailbox: Mailbox<ReplicaInput>
    private let responder: Responder
    private let injector: FaultInjector?
    /// The number of received snapshot chunks that the checkpoint thread has not written yet.
    private var queuedParts = 0
    /// The size of the last snapshot, as far as it has been received.
    var receivedBytes: Int = 0

    init(
        core: ReplicaCore, peerChannel: any PeerChannel, queues: ReplicaQueues, responder: Responder,
        injector: FaultInjector?
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        self.peerChannel = peerChannel
        checkpointQueue = queues.checkpoints
        mailbox = queues.mailbox
        self.responder = responder
        self.injector = injector
    }

    /// Returns a checkpoint's name in URLs.
    private static func snapshotName(_ position: LogPosition) -> String {
        "\(position.index)-\(position.term)"
    }

    func fetch(_ id: UInt64, _ reference: SnapshotReference, from source: NodeID) {
        if let injector, !injector.allowsFetch(source, in: id) { return }
        let url = memberList.member(source).map { $0.url + "/peer/snapshots/" }
        guard let url else { return core.step(.fetchFailed(id: id)) }
        let command: PeerCommand = .fetch(
            id: id, peer: source, url: url + Self.snapshotName(reference.position), offset: 0, limit: 1 << 40)
        if !policy.sharesBudgets {
            if !peerChannel.post(command) { core.step(.fetchFailed(id: id)) }
        } else {
            // Each fetch buffers several chunks. One that waits for too long times out, and is repeated.
            account.ledger.fetches.enqueue(for: account) { [mailbox] in
                _ = mailbox.post(.fetchAllowed(command))
            }
        }
    }

    /// Begins a fetch that has waited for its slot.
    func beginFetch(_ command: PeerCommand) {
        if core.node.isFetchingSnapshot { _ = peerChannel.post(command) }
    }

    /// Serves a byte range of a checkpoint to a peer.
    func servePart(_ request: Request, name: String, _ handle: RequestHandle) {
        if let outOfService = core.outOfService {
            return responder.rejectPeer(handle, .outOfService, outOfService.reason)
        }
        let parts = name.split(separator: "-")
        guard parts.count == 2, let index = UInt64(parts[0]), let term = UInt64(parts[1]) else {
            return responder.rejectPeer(
                handle, .badRequest, "a snapshot name must have the form {index}-{term}")
        }
        guard let range = ByteRange(request.fieldText("range")) else {
            return responder.rejectPeer(
                handle, .badRequest, "a snapshot request needs the header Range: bytes=FIRST-LAST")
        }
        checkpointQueue.deliver(
            .serve(
                PeerRequestID(handle), LogPosition(index: LogIndex(index), term: Term(term)),
                offset: range.first,
                count: range.count))
    }

    func respondWithPart(_ request: PeerRequestID, _ offset: UInt64, _ bytes: [UInt8]?, _ total: UInt64) {
        let handle = RequestHandle(request)
        guard let bytes else {
            return responder.rejectPeer(handle, .noSuchRoute, "there is no such snapshot, or it is damaged")
        }
        guard !bytes.isEmpty else {
            var response = Response(status: 416)
            response.setField("Content-Range", "bytes */\(total)")
            return transport.respond(to: handle, response)
        }
        var response = Response(status: 206, contentType: "application/octet-stream", body: bytes)
        response.setField("Content-Range", "bytes \(offset)-\(offset + UInt64(bytes.count) - 1)/\(total)")
        transport.respond(to: handle, response)
    }

    /// Adjusts the count of snapshot chunks queued for the checkpoint thread, and continues the download if
    /// the disk is keeping up.
    func adjustQueuedParts(_ change: Int) {
        queuedParts += change
        invariant(queuedParts >= 0, "the worker stored a chunk that was never queued")
        var isBehind = queuedParts > 1
        if isPlanted(.fetchOutrunsDisk) { isBehind = false }
        guard let id = core.node.paceFetch(isDiskBehind: isBehind, at: now) else { return }
        // If this command is lost, the fetch eventually times out.
        _ = peerChannel.post(.continueFetch(id: id))
    }

    /// Has the replica closed, because the leader's snapshot did not fit in memory beside its state. It then
    /// opens as after a crash, from the stored snapshot and outside an event loop.
    func replaceState(by reference: SnapshotReference) {
        guard reference.position.index > core.keyspace.appliedIndex else {
            return core.step(.checkpoint(.snapshotFailed(reference, "the node's state is already newer")))
        }
        guard environment.failure == nil, !environment.isStopping else { return }
        guard policy.isMovable else { return environment.restart = .reload }
        let fits: Bool =
            core.raft.configuration.isVoter(memberList.localID)
            || Memory.used() - account.usage.state + receivedBytes <= environment.memoryBudget.critical
        environment.failure =
            fits
            ? NodeEnvironment.reloadReason
            : "its snapshot of \(mebibytes(receivedBytes)) does not fit in the node's memory"
    }
}

/// A requested byte range, as in `Range: bytes=0-1023` (RFC 9110, section 14.1.2).
struct ByteRange {
    /// The maximum number of bytes in one response.
    static let countLimit: UInt64 = 4 << 20
    let first: UInt64
    let count: UInt64

    init?(_ field: String?) {
        guard let field, field.hasPrefix("bytes="), let dash = field.firstIndex(of: "-"),
            !field.utf8.contains(UInt8(ascii: "+")),  // `UInt64` would accept a plus sign.
            let first = UInt64(field[field.index(field.startIndex, offsetBy: 6)..<dash])
        else { return nil }
        self.first = first
        let end = field[field.index(after: dash)...]
        if end.isEmpty {
            count = Self.countLimit
        } else {
            guard let last = UInt64(end), last >= first else { return nil }
            count = min(last - first, Self.countLimit - 1) + 1
        }
    }
}
