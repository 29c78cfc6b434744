import Admission
import Primitives
import Store

/// Serves Watch streams, on which clients create and cancel watches.
final class WatchService {
    private final class Stream {
        let call: EtcdCall
        var watches: [Int64: Watch] = [:]
        /// The start revisions that may still be in the future, by watch ID.
        var futureStarts: [Int64: Revision] = [:]
        var nextID: Int64 = 0
        /// Whether a create request waits for its authorization. Later requests must not overtake it.
        var isAuthorizing = false
        /// The first create request was counted with the call itself.
        var hasCreated: Bool = false
        var hasCancelled: Bool = false

        init(_ call: EtcdCall) { self.call = call }
    }

    private final class Watch {
        let watcher: Watcher
        let wantsProgress: Bool
        /// Whether events were sent since the last periodic progress notification.
        var wasActive = false

        init(_ watcher: Watcher, wantsProgress: Bool) {
            (self.watcher, self.wantsProgress) = (watcher, wantsProgress)
        }
    }

    private static let filters = ["NOPUT", "NODELETE"]
    /// With `fragment`, a message is split at this size.
    private static let fragmentBytes = 3 << 19
    /// A client that sends requests while this much is unsent does not read the responses.
    private static let maxUnsentForRequests = 64 << 20
    /// The watch ID of a response that concerns no single watch.
    private static let noWatch: Int64 = -1

    private let executor: CallExecutor
    private let hub: WatchHub
    private var streams: [ObjectIdentifier: Stream] = [:]
    private var progressRequests: [ObjectIdentifier: Stream] = [:]
    private var nextProgress: Instant?
    let sender: EventSender

    init(_ executor: CallExecutor, _ hub: WatchHub) {
        self.executor = executor
        self.hub = hub
        sender = EventSender(executor.scheduler)
    }

    func begin(_ call: EtcdCall) {
        let (stream, key) = (Stream(call), ObjectIdentifier(call))
        if streams.isEmpty { nextProgress = nil }
        streams[key] = stream
        call.onInput = { [self] in handleRequests(of: stream) }
        call.cleanUp = { [self] _ in
            (streams[key], progressRequests[key]) = (nil, nil)
            for watch in stream.watches.values { hub.remove(watch.watcher) }
            stream.watches = [:]
        }
        handleRequests(of: stream)
    }

    private func handleRequests(of stream: Stream) {
        let call = stream.call
        do throws(EtcdError) {
            while !stream.isAuthorizing, !call.isFinished, let request = try call.nextRequest() {
                let unsent = call.unsentBytes
                guard unsent < Self.maxUnsentForRequests, executor.fits(unsent / 16, for: call) else {
                    throw .tooManyRequests
                }
                if let fields = try request.message(1, "create_request") {
                    try create(fields, on: stream)
                } else if let fields = try request.message(2, "cancel_request") {
                    let id = try fields.int64(1, "watch_id")
                    stream.hasCancelled = true
                    if remove(id, from: stream) { send(on: stream, id) { $0.bool(4, "canceled", true) } }
                } else if try request.message(3, "progress_request") != nil {
                    if !answerProgress(on: stream) { progressRequests[ObjectIdentifier(call)] = stream }
                }
            }
            // The gateway's requests are complete, so such a stream would stay silent forever.
            if call.encoding == .json, !stream.isAuthorizing, !call.hasSent {
                throw .invalidArgument("the request creates no watch")
            }
            // jetcd closes a watcher in this way, and would run out of streams.
            if call.isGRPCWatch, call.isHalfClosed, stream.hasCancelled, stream.watches.isEmpty,
                !stream.isAuthorizing
            {
                call.finish()
            }
        } catch { call.finish(error) }
    }

    private func send(
        on stream: Stream, _ id: Int64, at revision: Revision? = nil,
        _ fields: (inout MessageWriter) -> Void = { _ in }
    ) {
        let header = executor.replica.header
        stream.call.send { writer in
            writer.header(revision.map(header.at) ?? header)
            writer.int64(2, "watch_id", id)
            fields(&writer)
        }
    }

    // MARK: Creating and cancelling

    private struct CreateRequest {
        let range: KeyRange, start: Int64, id: Int64
        let wantsProgress: Bool, wantsPrevious: Bool, allowsFragments: Bool
        let filters: Set<Int>

        init(_ fields: MessageReader) throws(EtcdError) {
            let (key, end) = (try fields.bytes(1, "key"), try fields.bytes(2, "range_end"))
            for bound in [key, end] where !bound.isEmpty { try validate(key: bound) }
            range = KeyRange(key: key.isEmpty ? [0] : key, rangeEnd: end)
            start = try fields.int64(3, "start_revision")
            wantsProgress = try fields.bool(4, "progress_notify")
            filters = try fields.choices(5, "filters", of: WatchService.filters)
            wantsPrevious = try fields.bool(6, "prev_kv")
            id = try fields.int64(7, "watch_id")
            allowsFragments = try fields.bool(8, "fragment")
        }
    }

    private static func permissions(toWatch range: KeyRange) -> [RequiredPermission] {
        [RequiredPermission(.watch, .kv, .all(range))]
    }

    private func create(_ fields: MessageReader, on stream: Stream) throws(EtcdError) {
        let request = try CreateRequest(fields)
        var isDelayed = false
        stream.isAuthorizing = true
        executor.admission.authorize(stream.call, Self.permissions(toWatch: request.range)) {
            [self] refusal in
            guard !stream.call.isFinished else { return }
            stream.isAuthorizing = false
            if let reason = reserve(request, on: stream, unless: refusal) {
                Self.refuseWatch(on: stream.call, executor.replica.header, reason)
            } else {
                add(request, to: stream)
            }
            if isDelayed { handleRequests(of: stream) }
        }
        isDelayed = true
    }

    static func refuseWatch(on call: EtcdCall, _ header: ResponseHeader, _ reason: String) {
        call.send { writer in
            writer.header(header)
            writer.int64(2, "watch_id", noWatch)
            writer.bool(3, "created", true)
            writer.bool(4, "canceled", true)
            writer.string(6, "cancel_reason", reason)
        }
    }

    static func reason(_ error: EtcdError) -> String {
        "rpc error: code = \(error.code.name) desc = \(error.message)"
    }

    /// Records a watch's denial, and returns the reason for its cancellation.
    private func deny(_ range: KeyRange, on call: EtcdCall, _ refusal: Refusal) -> String {
        let error: EtcdError = EtcdError(refusal)
        call.auditDetails.setNames([range.start])
        call.onDenial?(call, error)
        call.auditDetails.setNames([])
        return Self.reason(error)
    }

    /// Counts a new watch against its client's limits, or returns why it is not created.
    private func reserve(_ request: CreateRequest, on stream: Stream, unless refusal: Refusal?) -> String? {
        let exceeded: LimitExceeded? =
            stream.hasCreated ? executor.admission.countRequest(on: stream.call) : nil
        stream.hasCreated = true
        if let refusal = exceeded.map(Refusal.limited) ?? refusal {
            return deny(request.range, on: stream.call, refusal)
        }
        if request.range.isEmpty { return "mvcc: watcher range is empty" }
        if request.id != 0, stream.watches[request.id] != nil {
            return "mvcc: duplicate watch ID provided on the WatchStream"
        }
        guard hub.count < WatchHub.maxWatchers else { return Self.reason(.tooManyRequests) }
        return stream.call.acquire(.watch).map { deny(request.range, on: stream.call, .limited($0)) }
    }

    private func add(_ request: CreateRequest, to stream: Stream) {
        var chosen = request.id
        if chosen == 0 {
            while stream.watches[stream.nextID] != nil { stream.nextID += 1 }
            (chosen, stream.nextID) = (stream.nextID, stream.nextID + 1)
        }
        let (id, current) = (chosen, executor.replica.header.revision)
        let start = request.start == 0 ? current.next : Revision(UInt64(max(0, request.start)))
        let watcher = Watcher(request.range, from: start, for: stream.call)
        (watcher.omitsPuts, watcher.omitsDeletes) = (request.filters.contains(0), request.filters.contains(1))
        watcher.wantsPrevious = request.wantsPrevious
        let watch = Watch(watcher, wantsProgress: request.wantsProgress)
        watcher.onEvents = { [self] events in
            watch.wasActive = true
            send(events, on: stream, id, allowsFragments: request.allowsFragments)
        }
        watcher.onCompacted = { [self] in cancel(id, on: stream, compactedBefore: $0) }
        stream.watches[id] = watch
        if start > current.next { stream.futureStarts[id] = start }
        hub.add(watcher, at: current)
        send(on: stream, id, at: current) { $0.bool(3, "created", true) }
    }

    @discardableResult private func remove(_ id: Int64, from stream: Stream) -> Bool {
        guard let watch = stream.watches.removeValue(forKey: id) else { return false }
        hub.remove(watch.watcher)
        stream.futureStarts[id] = nil
        stream.call.release(.watch)
        return true
    }

    /// Cancels the watches whose user has lost the permission.
    func reauthorize() {
        guard executor.admission.access.isEnabled else { return }
        for stream in streams.values {
            for (id, watch) in stream.watches {
                let range: KeyRange = watch.watcher.range
                guard
                    let refusal = executor.admission.denial(of: stream.call, Self.permissions(toWatch: range))
                else { continue }
                let reason: String = deny(range, on: stream.call, refusal)
                remove(id, from: stream)
                send(on: stream, id) { writer in
                    writer.bool(4, "canceled", true)
                    writer.string(6, "cancel_reason", reason)
                }
            }
        }
    }

    // MARK: Events and progress

    private func cancel(_ id: Int64, on stream: Stream, compactedBefore oldest: Revision) {
        remove(id, from: stream)
        send(on: stream, id, at: .zero) { writer in
            writer.bool(4, "canceled", true)
            writer.uint64(5, "compact_revision", oldest.rawValue)
        }
    }

    private func send(_ events: [WatchEvent], on stream: Stream, _ id: Int64, allowsFragments: Bool) {
        guard let revision = events.last?.row.modRevision else { return }
        let call: EtcdCall = stream.call
        let header: ResponseHeader = executor.replica.header.at(revision)
        var rest: ArraySlice<WatchEvent> = events[...]
        while !rest.isEmpty {
            var bytes: Int = 0
            let part: ArraySlice<WatchEvent> = rest.prefix { event in
                guard !allowsFragments || bytes == 0 || bytes + event.byteCount <= Self.fragmentBytes else {
                    return false
                }
                bytes += event.byteCount
                return true
            }
            rest = rest.dropFirst(part.count)
            // Resuming would fail at the same revision. After a compaction, the client lists again instead.
            guard executor.canEverFit(bytes, for: call) else {
                return cancel(id, on: stream, compactedBefore: revision.next)
            }
            let message: EventMessage = EventMessage(
                header: header, watchID: id, events: part, bytes: bytes, isFragment: !rest.isEmpty)
            sender.send(message, on: call)
        }
    }

    /// Reports the current revision, if every watch of the stream has been sent all events up to it.
    private func answerProgress(on stream: Stream) -> Bool {
        guard executor.replica.isCurrent else { return false }
        let current = executor.replica.header.revision
        guard stream.watches.isEmpty || hub.hasCaughtUp(stream.call, to: current) else { return false }
        let started: [Int64] = stream.futureStarts.prefix { $0.value <= current.next }.map(\.key)
        for id in started { stream.futureStarts[id] = nil }
        guard stream.futureStarts.isEmpty else { return false }
        send(on: stream, Self.noWatch, at: current)
        return true
    }

    func answerProgressRequests() {
        if !progressRequests.isEmpty {
            progressRequests = progressRequests.filter { !answerProgress(on: $0.value) }
        }
    }

    var progressDeadline: Instant { streams.isEmpty ? .never : nextProgress ?? .zero }

    func notifyProgress(at now: Instant) {
        guard let due = nextProgress else { return nextProgress = now + executor.limits.progressInterval }
        guard due <= now else { return }
        // A client takes a notification as proof that it has missed nothing.
        guard executor.replica.isCurrent else { return nextProgress = now + .milliseconds(250) }
        nextProgress = now + executor.limits.progressInterval
        for stream in streams.values where stream.call.hasCapacity {
            for (id, watch) in stream.watches where watch.wantsProgress {
                if !watch.wasActive, hub.isCurrent(watch.watcher, at: hub.revision) {
                    send(on: stream, id, at: hub.revision)
                }
                watch.wasActive = false
            }
        }
    }
}
