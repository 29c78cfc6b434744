import Admission
import Primitives
import Store

/// The steps that all services share: authorizing, reading, writing and responding.
final class CallExecutor {
    /// A larger response is encoded on another thread.
    static let maxInlineBytes = 512 << 10
    /// Rows refer to the store's records, so they are much smaller than their response.
    private static let responseBytesPerRetainedByte: Int = 32
    static let unexpectedResult: EtcdError = EtcdError(.internal, "the store returned an unexpected result")

    let replica: any EtcdReplica
    let authority: any EtcdAuthority
    let admission: AdmissionControl
    let limits: EtcdLimits

    init(
        replica: any EtcdReplica, authority: any EtcdAuthority, admission: AdmissionControl,
        limits: EtcdLimits
    ) {
        self.limits = limits
        self.replica = replica
        self.authority = authority
        self.admission = admission
    }

    var scheduler: CallScheduler { admission.scheduler }

    /// Runs `body` if the caller has the permissions, and otherwise fails the call.
    func authorize(
        _ call: EtcdCall, _ required: @autoclosure () -> [RequiredPermission],
        when rule: IdentityRule = .whileAuthIsEnabled, then body: @escaping () -> Void
    ) {
        guard admission.denial(of: call, required(), when: rule) != nil else { return body() }
        admission.authorize(call, required(), when: rule) { refusal in
            if let refusal { call.refuse(refusal) } else if !call.isFinished { body() }
        }
    }

    /// Runs `body` in the call's turn, and if the read must not be stale, once the local state is current.
    func read(
        _ call: EtcdCall, isLinearizable: Bool = true, priority: Priority = .ordinary,
        then body: @escaping () -> Void
    ) {
        guard isLinearizable else { return scheduler.run(call, priority, body) }
        replica.readIndex { [scheduler] error in
            if let error {
                call.finish(error)
            } else if !call.isFinished {
                scheduler.run(call, priority, body)
            }
        }
    }

    /// Proposes an operation, whose permissions the store checks. A failure ends the call.
    @inline(__always) func write(
        _ call: EtcdCall, _ operation: Operation, then body: @escaping (Outcome) -> Void
    ) {
        replica.propose(operation, by: call.caller) { result in
            switch result {
            case .failure(let error): call.finish(error)
            case .success(.rejected(let rejection)): call.finish(EtcdError(rejection))
            case .success(let outcome): body(outcome)
            }
        }
    }

    func write<A: Action>(_ call: EtcdCall, action: A, then body: @escaping (A.Output) -> Void) {
        write(call, .act(action)) { outcome in
            guard let output = outcome.output(A.Output.self) else {
                return call.finish(Self.unexpectedResult)
            }
            body(output)
        }
    }

    /// Sends the only response of a call, with the header at `revision` or at the current one.
    func respond(
        _ call: EtcdCall, at revision: Revision? = nil, _ fields: (inout MessageWriter) -> Void = { _ in }
    ) {
        let header = replica.header
        call.send { writer in
            writer.header(revision.map(header.at) ?? header)
            fields(&writer)
        }
        call.finish()
    }

    /// Sends a response of about `bytes`, which may be large. `isCommitted` says that it reports a write.
    func respond(
        _ call: EtcdCall, at revision: Revision, bytes: Int, isCommitted: Bool = false,
        _ fields: @escaping @Sendable (inout MessageWriter) -> Void
    ) {
        guard !call.isFinished else { return }
        let (header, encoding) = (replica.header.at(revision), call.encoding)
        let encode: @Sendable () -> [UInt8] = {
            MessageWriter.encode(encoding, capacity: bytes) { writer in
                writer.header(header)
                fields(&writer)
            }
        }
        if bytes <= ResponseMemory.smallBytes {
            call.send(bytes: bytes, encode: encode)
            return call.finish()
        }
        guard canEverFit(bytes, for: call) else {
            return call.finish(isCommitted ? .responseLost : .responseTooLarge)
        }
        let memory: Int = Self.memory(of: bytes, for: call)
        func deliver(_ send: () -> Void) {
            if let refusal = isCommitted ? nil : admission.denial(of: call, call.heldPermissions) {
                return call.refuse(refusal)
            }
            send()
            call.finish()
            scheduler.trackResponse(of: call) { [channel = call.channel] in channel.unsentBytes }
        }
        if bytes <= Self.maxInlineBytes, scheduler.hasMemory(for: call, bytes: memory) {
            return deliver { call.send(bytes: bytes, encode: encode) }
        }
        let waiting: AnyQueueableCall = AnyQueueableCall(
            call, isOpen: { call.isOpen },
            refuse: { isCommitted ? call.finish(.responseLost) : call.refuse($0) })
        let key: ReadIdentity? = call.method == .range ? ReadIdentity(call, encodedAt: revision) : nil
        var work: PoolWork<[UInt8]> = PoolWork(key: key, responseBytes: memory) { encode }
        work.retainedBytes = min(bytes, Self.maxInlineBytes) / Self.responseBytesPerRetainedByte
        scheduler.offload(waiting, work) { message in deliver { call.send(message) } }
    }

    /// A response exists twice while it is queued.
    static func memory(of bytes: Int, for call: EtcdCall) -> Int {
        2 * bytes * (call.encoding == .json ? GatewayFormat.maxExpansion : 1)
    }

    /// Whether there is memory for a response now.
    func fits(_ bytes: Int, for call: EtcdCall) -> Bool {
        let responses: ResponseMemory = scheduler.node.responses
        return bytes <= ResponseMemory.smallBytes
            || Self.memory(of: bytes, for: call) <= responses.limit - responses.unsentBytes
    }

    /// Whether there is memory for a response once the others have been sent.
    func canEverFit(_ bytes: Int, for call: EtcdCall) -> Bool {
        Self.memory(of: bytes, for: call) <= scheduler.node.responses.limit
    }

    /// Computes a result on another thread if it is slow, and fails the call if there is none.
    func compute<Value: Sendable>(
        for call: EtcdCall, isSlow: Bool, _ work: @escaping @Sendable () -> Result<Value, EtcdError>,
        then body: @escaping (Value) -> Void
    ) {
        guard isSlow else { return finish(call, work(), body) }
        scheduler.offload(call, PoolWork { work }) { [self] in finish(call, $0, body) }
    }

    /// Reads keys on another thread, from the state at that time. Identical requests share the result.
    func scan<Value: Sendable>(
        for call: EtcdCall, _ work: @escaping @Sendable (Keyspace) -> Result<Value, EtcdError>,
        then body: @escaping (Value) -> Void
    ) {
        typealias Work = PoolWork<Result<Value, EtcdError>>
        let scan: Work = Work(key: ReadIdentity(call), responseBytes: Work.unknownResponseBytes) {
            [replica] in
            let keyspace: Keyspace = replica.keyspace
            return { work(keyspace) }
        }
        scheduler.offload(call, scan) { [self] result in
            if let refusal = admission.denial(of: call, call.heldPermissions) { return call.refuse(refusal) }
            finish(call, result, body)
        }
    }

    /// Passes on a result, or fails the call.
    func finish<Value>(_ call: EtcdCall, _ result: Result<Value, EtcdError>, _ body: (Value) -> Void) {
        switch result {
        case .success(let value): body(value)
        case .failure(let error): call.finish(error)
        }
    }
}

/// Identifies the scan of a read, or with a revision, the encoding of its result.
private struct ReadIdentity: Hashable {
    let method: EtcdMethod
    let encoding: MessageEncoding
    let request: [UInt8]
    let revision: Revision?

    init(_ call: EtcdCall, encodedAt revision: Revision? = nil) {
        method = call.method
        encoding = call.encoding
        request = call.request
        self.revision = revision
    }
}
