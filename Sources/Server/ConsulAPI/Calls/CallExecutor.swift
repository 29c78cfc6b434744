import Admission
import HTTP
import Primitives
import Store

/// The steps that all endpoints share: authorizing, writing, and running slow work off the event loop.
final class CallExecutor {
    /// A larger response is rendered on another thread.
    static let maxInlineBytes = 256 << 10
    /// A response up to this size is sent even if memory is short.
    static let smallResponseBytes: Int = ResponseMemory.smallBytes

    let backend: any ConsulBackend
    let admission: AdmissionControl

    init(_ backend: any ConsulBackend, _ admission: AdmissionControl) {
        self.backend = backend
        self.admission = admission
    }

    var scheduler: CallScheduler { admission.scheduler }

    /// Runs `body` if the caller has the permissions, and otherwise fails the call.
    func authorize(_ call: ConsulCall, _ required: [RequiredPermission], then body: @escaping () -> Void) {
        guard admission.denial(of: call, required) != nil else { return body() }
        admission.authorize(call, required) { refusal in
            if let refusal { call.refuse(refusal) } else if !call.isFinished { body() }
        }
    }

    /// Returns the part of the state that the caller may see.
    func keyspace(for call: ConsulCall) -> Keyspace {
        guard admission.access.isEnabled else { return backend.keyspace }
        return backend.keyspace.restricted(to: call.caller?.principal ?? Principal(user: ""))
    }

    /// Runs `body` once the local state is current.
    func catchUp(_ call: ConsulCall, then body: @escaping () -> Void) {
        backend.readIndex { [scheduler] error in
            if let error {
                call.fail(error)
            } else if !call.isFinished {
                scheduler.run(call, .ordinary, body)
            }
        }
    }

    /// Proposes an action, whose permissions the store checks. `recover` may answer a rejection.
    func write<A: Action>(
        _ call: ConsulCall, _ action: A, recover: @escaping (Rejection) -> Response? = { _ in nil },
        then body: @escaping (A.Output) -> Void
    ) {
        backend.propose(action, by: call.caller) { result in
            switch result {
            case .failure(let error): call.fail(error)
            case .success(.rejected(let rejection)):
                if let response = recover(rejection) {
                    call.finish(response)
                } else {
                    call.fail(.init(rejection))
                }
            case .success(let outcome):
                guard let output = outcome.output(A.Output.self) else {
                    return call.fail(.unavailable("the store returned an unexpected result"))
                }
                body(output)
            }
        }
    }

    /// The size of the largest response that fits in memory, where it exists twice while it is queued.
    var maxResponseBytes: Int { max(Self.smallResponseBytes, scheduler.node.responses.limit / 2) }

    /// Runs `work` on another thread, with the caller's view of the state and the bytes that are reserved for
    /// its response. If the result `needsMore`, it is run again once there are ``maxResponseBytes``.
    /// `isNeeded` is asked when the job's turn has come. Jobs with an equal `key` share their result. A call
    /// that is shed fails with `refusal`, if there is one.
    func offload<Value: Sendable>(
        _ call: ConsulCall, _ work: @escaping @Sendable (Keyspace, Int) -> Value, key: AnyHashable? = nil,
        refusal: ConsulError? = nil, isNeeded: @escaping () -> Bool = { true },
        needsMore: @escaping (Value) -> Bool, then body: @escaping (Value) -> Void
    ) {
        let waiting: AnyQueueableCall = AnyQueueableCall(
            call, isOpen: { call.isOpen }, refuse: { refusal.map(call.fail) ?? call.refuse($0) })
        func job(_ key: AnyHashable?, bytes: Int) -> PoolWork<Value> {
            PoolWork<Value>(key: key, responseBytes: bytes, upTo: maxResponseBytes) { [self] reserved in
                guard isNeeded() else { return nil }
                let keyspace: Keyspace = keyspace(for: call)
                let maxBytes: Int = max(Self.smallResponseBytes, min(reserved, maxResponseBytes))
                return { work(keyspace, maxBytes) }
            }
        }
        scheduler.offload(waiting, job(key, bytes: PoolWork<Value>.unknownResponseBytes)) { [self] value in
            guard needsMore(value) else { return body(value) }
            scheduler.offload(
                waiting, job(key.map { AnyHashable([$0]) }, bytes: maxResponseBytes), then: body)
        }
    }
}
