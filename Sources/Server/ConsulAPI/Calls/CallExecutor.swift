import Admission
import HTTP
import Primitives
import Store

/// The steps that all endpoints share: authorizing, writing, and running slow work off the event loop.
final class CallExecutor {
    /// A larger response is rendered on another thread.
    static let maxInlineBytes = 256 << 10
    /// A response up to this size is sent even if memory is short.
    static let smallResponseBytes = 4 << 10

    let backend: any ConsulBackend
    let admission: AdmissionControl
    /// The slow jobs that have not started. They run one at a time, so that each knows the free memory.
    private var slowJobs: [(call: ConsulCall, start: () -> Void)] = []
    private var isSlowJobRunning = false

    init(_ backend: any ConsulBackend, _ admission: AdmissionControl) {
        self.backend = backend
        self.admission = admission
    }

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
        backend.readIndex { error in
            if let error { call.fail(error) } else if !call.isFinished { body() }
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
    var maxResponseBytes: Int { max(Self.smallResponseBytes, backend.responseBudget / 2) }

    /// Runs `work` on another thread, with the caller's view of the state and ``maxResponseBytes``.
    /// `isNeeded` is asked when the job's turn has come. The call fails with `refusal` if the queue is full.
    func offload<Value: Sendable>(
        _ call: ConsulCall, _ work: @escaping @Sendable (Keyspace, Int) -> Value,
        refusal: ConsulError = .rateLimited,
        isNeeded: @escaping () -> Bool = { true }, then body: @escaping (Value) -> Void
    ) {
        let start = { [unowned self] in
            guard isNeeded() else { return }
            let (keyspace, maxBytes) = (keyspace(for: call), maxResponseBytes)
            isSlowJobRunning = backend.offload({ work(keyspace, maxBytes) }) { [weak self] value in
                guard let self else { return }
                isSlowJobRunning = false
                if !call.isFinished { body(value) }
                startSlowJob()
            }
            if !isSlowJobRunning { call.fail(refusal) }
        }
        // The request bodies of clients that have left must not accumulate.
        if !call.request.body.isEmpty { slowJobs.removeAll { $0.call.isFinished } }
        guard slowJobs.count < BlockingQueries.maxCount else { return call.fail(refusal) }
        slowJobs.append((call, start))
        startSlowJob()
    }

    private func startSlowJob() {
        while !isSlowJobRunning, !slowJobs.isEmpty {
            let job = slowJobs.removeFirst()
            if !job.call.isFinished { job.start() }
        }
    }
}
