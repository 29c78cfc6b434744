import API
import Store
import WatchProtocol

/// The transitions that one caller may read, filtered by its permissions at the time each chunk is sent.
final class ReadableTransitions: FollowedLog {
    static let topic = StreamTopic.transitions

    private let trail: TransitionTrail
    /// Returns nil while authentication is off.
    private let judge: () -> Judge?

    init(_ trail: TransitionTrail, judge: @escaping () -> Judge?) {
        (self.trail, self.judge) = (trail, judge)
    }

    var placed: UInt64 { trail.placed }

    func dropped(_ query: TransitionQuery) -> UInt64 { trail.dropped(query) }

    func piece(
        _ query: TransitionQuery, after place: UInt64, most: Int, bytes: Int, _ format: WatchFormat,
        _ api: NativeAPI
    ) -> LogPiece {
        let found = trail.records(query, after: place, most: most, readBy: judge())
        return LogPiece(found, upTo: placed, bytes: bytes, \.id) { api.line(of: $0, format) }
    }
}
