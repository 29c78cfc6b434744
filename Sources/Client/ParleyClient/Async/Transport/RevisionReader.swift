import JSON

/// Reads whole revisions from a watch, and resumes after the last one when the connection changes.
final class RevisionReader {
    private static let bookmarkInterval = Duration.seconds(1)

    /// Without a position, the existing keys come first, as if one revision had written them.
    var cursor: WatchCursor
    private let stream: LineStream
    private let selection: (name: String, value: String)

    init(_ sender: RequestSender, _ selection: (name: String, value: String), start: WatchPosition?) {
        stream = LineStream(sender, heartbeat: Self.bookmarkInterval)
        (self.selection, cursor) = (selection, WatchCursor(at: start))
    }

    func next() async throws -> [AsyncParley.Change] {
        var changes: [AsyncParley.Change] = []
        while true {
            switch try await stream.next(request) {
            case .connected(let revision):
                // An interrupted revision or snapshot is sent again from its start.
                changes = []
                cursor.connected(atRevision: revision)
            case .line(let json):
                let line = Fields(json: json, endpoint: stream.endpoint)
                for item in line.objects("items") {
                    changes.append(try .init(item, revision: item.number("revision")))
                }
                for event in line.objects("events") {
                    changes.append(try .init(event, revision: line.number("revision")))
                }
                if cursor.advance(past: json, holdsChanges: !changes.isEmpty) { return changes }
            }
        }
    }

    private var request: ParleyRequest {
        var request = ParleyRequest("GET", "/watch")
        request.add(selection.name, selection.value)
        request.add("bookmarks", Self.bookmarkInterval.parameter)
        request.query += cursor.query
        return request
    }
}
