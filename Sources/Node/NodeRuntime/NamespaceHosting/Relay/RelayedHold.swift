import API
import HTTP
import JSON
import NodeServices
import Primitives
import ReplicaRuntime
import Store
import Watches

/// Keeps a connected client's lease alive through a replica on another node. If that replica fails or moves,
/// the hold continues at another one, and the client's stream stays open.
final class RelayedHold: RelayedWork {
    /// Covers the time from the replica's last report on the lease until this node has read it.
    private static let margin = Instant.TimeAmount.milliseconds(250)

    private unowned let service: RelayService
    private var namespace: Namespace
    /// After a division, the further shards that may have the lease.
    private var candidates: [Namespace] = []
    /// The request that continues the hold, with the client's credentials.
    private let request: Request
    private var hold: HoldDescriptor
    private var writer: StreamWriter
    private var call: RelayCall?
    private var status = 200
    /// The start of an incomplete line. The client gets only whole lines, because the rest may never come.
    private var input: [UInt8] = []
    /// Whether the next line is a second response to the client's request.
    private var skipsLine = false
    private var lastHeard: Instant, validUntil: Instant
    private var nextSilenceCheck = Instant.zero, isClientSilent = false

    init(
        _ hold: HoldDescriptor, of original: Request, in namespace: Namespace, writer: StreamWriter,
        service: RelayService
    ) {
        (self.hold, self.namespace, self.writer, self.service) = (hold, namespace, writer, service)
        (lastHeard, validUntil) = (service.now, service.now + (hold.remaining - Self.margin))
        var path = Array("/leases/".utf8)
        PercentEncoding.encode(hold.lease.utf8, into: &path)
        let credentials = original.field("authorization").map {
            [(name: ArraySlice("authorization".utf8), value: $0)]
        }
        request = Request(
            method: .get, path: path + "/hold".utf8, query: Array("on_disconnect=expire".utf8),
            fields: credentials ?? [], body: [])
        writer.transport.watch(writer.handle)
    }

    /// Takes over the call that has begun the hold.
    func adopt(_ call: RelayCall, body: [UInt8]) {
        self.call = call
        call.redirect { [self] in handle($0) }
        handle(.part(head: nil, length: nil, body: body, isLast: false))
    }

    /// Continues the hold at a replica.
    func attach() {
        followDivision()
        let call = RelayCall(request, to: namespace, for: writer.handle, hold: hold, through: service.client)
        (self.call, input, skipsLine, lastHeard) = (call, [], true, service.now)
        call.start { [self] in handle($0) }
    }

    /// Replaces a divided shard with its children, of which the hold tries one after the other.
    private func followDivision() {
        guard service.client.host.shardNames[namespace.shardID] == nil else { return }
        let root: Keyspace = service.client.root.core.keyspace
        let children: [Namespace] = root.successors(of: namespace.shardID, in: namespace.baseName)
        guard let first = children.first else { return }
        call.take()?.cancel()
        namespace = first
        candidates = children.dropFirst() + candidates
    }

    private func handle(_ event: RelayCall.Event) {
        guard case .part(let head, _, let body, let isLast) = event else {
            call = nil
            let old: ShardID = namespace.shardID
            followDivision()
            guard namespace.shardID == old else { return attach() }
            if case .failed(let problem) = event, problem.code == .namespaceNotFound { end(problem) }
            return
        }
        (status, lastHeard) = (head?.status ?? status, service.now)
        input += body
        call?.acknowledge(body.count)
        guard status == 200 else {
            guard isLast else { return }
            call = nil
            if HTTPAPI.mayLackLease(status: status), !candidates.isEmpty {
                namespace = candidates.removeFirst()
                return attach()
            }
            // The lease has ended, or the client has lost its permission.
            if status < 500, status != 429 { end(Array("{\"error\":".utf8) + input.dropLast() + "}\n".utf8) }
            return
        }
        candidates = []
        while let end = input.firstIndex(of: UInt8(ascii: "\n")) {
            let line = Array(input[...end])
            input.removeFirst(line.count)
            if !skipsLine { forward(line) }
            skipsLine = false
        }
        if isLast { return end([]) }
        if isPlanted(.relayKeepsHold) { return }
        // A write also fails if the client has just left, which must release the hold.
        guard !writer.isReady(), writer.transport.isStreaming(writer.handle) else { return }
        end(Problem(.overloaded, "the client is not reading the stream"))
    }

    private func forward(_ line: [UInt8]) {
        let json = try? JSONValue(parsing: line)
        if json?["renewed_at"] != nil, let remaining = json?["remaining_ms"]?.integer {
            validUntil = service.now + (.milliseconds(Int(remaining)) - Self.margin)
        }
        writer.write(line)
    }

    func checkTimeouts() {
        followDivision()
        // No replica of the old group will renew the lease, and the new one may have given it away.
        if let current = service.client.host.catalogue[namespace.name], current.shardID != namespace.shardID {
            let detail: String =
                "the namespace was restored or replaced, so lease '\(hold.lease)' is not held"
            return end(Problem(.leaseNotFound, detail))
        }
        guard service.now < validUntil else {
            return end(
                Problem(
                    .leaseNotFound, "lease '\(hold.lease)' could not be renewed in time: it may have expired")
            )
        }
        if nextSilenceCheck <= service.now {
            nextSilenceCheck = service.now + .seconds(1)
            isClientSilent = writer.transport.silence(of: writer.handle) > LongPollManager.maxSilence
        }
        let patience = Instant.TimeAmount.milliseconds(Int(min(hold.timeToLive.milliseconds / 6, 1_000)))
        // A new attempt needs two writes to extend the validity, so a slow replica gets half of the time
        // that is left. Gossip reports a frozen one sooner. The first response is due at once.
        let due: Instant = lastHeard + (skipsLine ? .zero : HoldManager.renewalInterval(hold.timeToLive))
        let isOverdue: Bool = service.now - due > max(patience, validUntil - service.now)
        if isOverdue { call?.avoidReplica() }
        // The lease must not outlive a vanished client by more than its time to live.
        if isClientSilent || isOverdue { call.take()?.cancel() }
        if call == nil, !isClientSilent { attach() }
    }

    func resume() {}
    func clientClosed() {
        if isPlanted(.relayKeepsHold) { return }
        if call == nil, !isClientSilent, hold.releasesOnDisconnect { attach() }
        guard let call = call.take() else { return }
        guard skipsLine else { return call.cancel(clientClosed: true) }
        // Only a replica that has taken over the hold can release it.
        call.redirect { _ in call.cancel(clientClosed: true) }
    }

    func endIfLongLived() { end(service.client.responder.api.shutdownLine()) }

    private func end(_ problem: Problem) {
        end(service.client.responder.api.lastLine(problem, .lines, context: .init(revision: .zero)))
    }

    /// Ends the stream, and leaves the lease to expire or to be renewed through another node.
    private func end(_ last: [UInt8]) {
        call.take()?.cancel()
        service.finish(writer.handle)
        writer.transport.watch(writer.handle, false)
        writer.end(last)
    }
}
