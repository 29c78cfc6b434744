import JSON
import Linearizability
import Primitives
import Simulator

/// Reads and writes the same keys through all APIs and nodes.
final class RegisterWorkload: Workload {
    /// Changing keys keeps the search short, and gives conditional writes a chance.
    private static let operationsPerKey: Int = 40

    private var recorder: HistoryRecorder = HistoryRecorder(isExclusive: false)

    override func start() {
        for (number, access) in cluster.accessesWithPorts.enumerated() {
            loop(pausingUpTo: .milliseconds(400)) { [self] in try await step($0, number: number, access) }
        }
    }

    private func step(_ client: Client, number: Int, _ access: KeyAccess) async throws {
        let key: String = "register/\(recorder.count / Self.operationsPerKey)"
        let name: [UInt8] = Array("\(access.namespace)/\(key)".utf8)
        let value: String = "\(recorder.count)"
        let (action, request): (HistoryOperation.Action, Request) = scheduler.pick([
            (.get(name), access.get(key)), (.get(name), access.get(key)),
            (.put(name, value: Array(value.utf8)), access.put(key, value)),
            (.put(name, value: Array(value.utf8), if: .absent), access.create(key, value)),
        ])
        let id: Int = recorder.invoke(action, client: number, at: scheduler.now.nanoseconds)
        let response: Response = try await client.send(request, to: scheduler.pick(cluster.members))
        try Invariant.response.require(
            response.isTransient || response.isSuccess || response.status == (action.isRead ? 404 : 412),
            "\(request) gets \(response)")
        recorder.finish(id, outcome(of: action, response, access), at: scheduler.now.nanoseconds)
    }

    private func outcome(
        of action: HistoryOperation.Action, _ response: Response, _ access: KeyAccess
    ) -> HistoryOperation.Outcome {
        guard !response.isTransient else {
            return action.isRead || response.json["applied"]?.string == "no" ? .failed("") : .unknown("")
        }
        switch action {
        case .get:
            return .ok(access.value(in: response).map { .found(.init(value: Array($0.utf8))) } ?? .absent)
        case .put(_, _, .absent?) where !access.isCreated(response):
            return .ok(.rejected(.condition(.unreported)))
        default: return .ok(.written())
        }
    }

    override func verify() async throws {
        let verdict: Verdict = checkLinearizability(recorder.history)
        if case .undecided = verdict { scheduler.statistics.count("undecidedHistory") }
        try Invariant.linearizable.require(!verdict.isViolation, verdict.counterexample?.reason ?? "")
    }
}
