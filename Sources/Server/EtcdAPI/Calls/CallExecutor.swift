import Admission
import Primitives
import Store

/// The steps that all services share: authorizing, reading, writing and responding.
final class CallExecutor {
    /// A larger response is encoded on another thread.
    static let maxInlineBytes = 512 << 10

    let replica: any EtcdReplica
    let authority: any EtcdAuthority
    let admission: AdmissionControl

    init(replica: any EtcdReplica, authority: any EtcdAuthority, admission: AdmissionControl) {
        self.replica = replica
        self.authority = authority
        self.admission = admission
    }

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

    /// Runs `body` once the local state is current, or at once if the read may be stale.
    func read(_ call: EtcdCall, isLinearizable: Bool = true, then body: @escaping () -> Void) {
        guard isLinearizable else { return body() }
        replica.readIndex { error in
            if let error { call.finish(error) } else if !call.isFinished { body() }
        }
    }

    /// Proposes an operation, whose permissions the store checks. A failure ends the call.
    func write(_ call: EtcdCall, _ operation: Operation, then body: @escaping (Outcome) -> Void) {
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
                return call.finish(EtcdError(.internal, "the store returned an unexpected result"))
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
        let tooLarge = isCommitted ? EtcdError.responseLost : .responseTooLarge
        guard fits(bytes, for: call) else { return call.finish(tooLarge) }
        if bytes > Self.maxInlineBytes {
            let isQueued = replica.offload(encode) { [self] message in
                // Other responses may have taken the memory meanwhile.
                guard fits(bytes, for: call) else { return call.finish(tooLarge) }
                call.send(message)
                call.finish()
            }
            if isQueued { return }
            guard isCommitted else { return call.finish(.tooManyRequests) }
        }
        call.send(encode())
        call.finish()
    }

    /// Whether there is memory for a response, which exists twice while it is queued.
    func fits(_ bytes: Int, for call: EtcdCall) -> Bool {
        bytes <= 4 << 10 || bytes * (call.encoding == .json ? 4 : 2) <= replica.responseBudget
    }

    /// Computes a result on another thread if it is slow, and fails the call if there is none.
    func compute<Value: Sendable>(
        for call: EtcdCall, isSlow: Bool, _ work: @escaping @Sendable () -> Result<Value, EtcdError>,
        then body: @escaping (Value) -> Void
    ) {
        func finish(_ result: Result<Value, EtcdError>) {
            switch result {
            case .success(let value): body(value)
            case .failure(let error): call.finish(error)
            }
        }
        guard isSlow else { return finish(work()) }
        if !replica.offload(work, then: finish) { call.finish(.tooManyRequests) }
    }
}
