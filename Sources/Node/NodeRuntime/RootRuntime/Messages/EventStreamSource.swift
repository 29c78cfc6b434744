import API
import Messaging
import NodeServices
import Primitives
import ReplicaRuntime
import Watches

/// A stream of gossiped events. It stores only its cursor.
final class EventStreamSource: StreamSource, EnvironmentAccess {
    typealias Start = (cursor: EventCursor, isKnown: Bool)

    private static let maxChunkEvents: Int = 64, maxChunkBytes: Int = 64 << 10

    let environment: NodeEnvironment
    private let layer: EventLayer
    private let query: EventQuery
    private let format: WatchFormat
    private let api: HTTPAPI
    private var cursor: EventCursor
    /// Whether the client must be told that the ID after which it wanted to start is unknown.
    private var hasMissed: Bool
    private var isBehind: Bool = false

    init(
        _ layer: EventLayer, _ query: EventQuery, after start: Start,
        _ format: WatchFormat, _ api: HTTPAPI, environment: NodeEnvironment
    ) {
        (self.layer, self.query, self.format, self.api) = (layer, query, format, api)
        self.environment = environment
        (cursor, hasMissed) = (start.cursor, !start.isKnown)
    }

    var topic: StreamTopic { .events }

    func next(limit: Int) -> StreamChunk {
        let page: EventPage = layer.events.read(
            topic: query.topic, after: cursor, limit: min(limit, Self.maxChunkEvents), at: now)
        var lines: [UInt8] = hasMissed ? api.missedLine(format) : []
        var count: Int = 0
        var end: EventCursor = page.cursor
        (hasMissed, isBehind) = (false, page.hasMore)
        for (item, position) in page.items {
            guard lines.count <= Self.maxChunkBytes else {
                (end, isBehind) = (cursor, true)
                break
            }
            cursor = position
            guard let view = layer.view(of: item) else { continue }
            lines += api.line(of: view, at: position, format)
            if case .event = view { count += 1 }
        }
        cursor = end
        return StreamChunk(lines: lines, count: count, hasMore: isBehind)
    }

    func heartbeat() -> [UInt8] { api.heartbeatLine(at: cursor, format) }

    func trailer(isStopping: Bool) -> [UInt8] {
        if isStopping { return api.byeLine(format) }
        if isBehind { return api.lastLine(Problem(.slowConsumer), format, context: nil) }
        return query.cursor == nil ? [] : heartbeat()
    }
}
