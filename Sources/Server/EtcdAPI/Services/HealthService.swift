/// Serves gRPC's health checks. As in etcd, a node without a leader is serving: it answers stale reads.
final class HealthService {
    private enum Status: UInt32 {
        case serving = 1
        case notServing, serviceUnknown
    }

    private static let maxWatches: Int = 20_000

    private let watches: AnonymousStreams = AnonymousStreams(capacity: HealthService.maxWatches)

    func serve(_ call: EtcdCall, _ fields: MessageReader) throws(EtcdError) {
        let isKnown: Bool = try fields.string(1, "service").isEmpty
        guard isKnown || call.method == .healthWatch else { throw EtcdError(.notFound, "unknown service") }
        send(isKnown ? .serving : .serviceUnknown, on: call)
        if call.method == .healthWatch { watches.add(call) } else { call.finish() }
    }

    func stop() {
        for call in watches.calls {
            send(.notServing, on: call)
            call.finish(.stopped)
        }
    }

    private func send(_ status: Status, on call: EtcdCall) {
        call.send { $0.uint32(1, "status", status.rawValue) }
    }
}
