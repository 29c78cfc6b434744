import API
import NodeServices
import Store
import Watches

/// The transitions that one caller may read, filtered by its permissions at the time each chunk is sent.
final class ReadableTransitions: StreamableLog {
    static let topic = StreamTopic.transitions

    private let log: TransitionLog
    /// Returns an authorizer with the caller's current permissions; nil while authentication is off.
    private let authorizer: () -> Authorizer?

    init(_ log: TransitionLog, authorizer: @escaping () -> Authorizer?) {
        (self.log, self.authorizer) = (log, authorizer)
    }

    var history: UInt32 { log.history }
    var lastPosition: UInt64 { log.placed }

    func dropped(_ query: TransitionQuery) -> UInt64 { log.dropped(query) }

    func chunk(
        _ query: TransitionQuery, after index: UInt64, limit: Int, bytes: Int, _ format: WatchFormat,
        _ api: HTTPAPI
    ) -> LogChunk {
        let found = log.records(query, after: index, limit: limit, readBy: authorizer())
        return LogChunk(found, upTo: lastPosition, bytes: bytes, \.id) { api.line(of: $0, format) }
    }
}
