import JSON

/// Reads whole revisions from a watch, and resumes after the last one when the connection changes.
final class RevisionReader {
    private static let bookmarkInterval = Duration.seconds(1)

    /// If nil, the existing keys come first, as if one revision had written them.
    var position: WatchPosition?
    private let stream: LineStream
    private let selection: (name: String, value: String)

    init(_ sender: RequestSender, _ selection: (name: String, value: String), start: WatchPosition?) {
        stream = LineStream(sender, heartbeat: Self.bookmarkInterval)
        (self.selection, position) = (selection, start)
    }

    func next() async throws -> [AsyncParley.Change] {
        var changes: [AsyncParley.Change] = []
        while true {
            switch try await stream.next(request) {
            case .connected(let revision):
                // An interrupted revision or snapshot is sent again from its start.
                changes = []
                if position == .now { position = WatchPosition(afterRevision: revision) ?? .now }
            case .line(let json):
                let line = Fields(json: json, endpoint: stream.endpoint)
                for item in line.objects("items") {
                    changes.append(try .init(item, revision: item.number("revision")))
                }
                for event in line.objects("events") {
                    changes.append(try .init(event, revision: line.number("revision")))
                }
                guard let next = WatchPosition(after: json) else { continue }
                let isData: Bool = json["events"] != nil || json["snapshot_end"] != nil
                // Release 0.5.0 may send a position within a revision, before it ends a merged stream.
                if isData || changes.isEmpty { position = next }
                if isData { return changes }
            }
        }
    }

    private var request: ParleyRequest {
        var request = ParleyRequest("GET", "/watch")
        request.add(selection.name, selection.value)
        request.add("bookmarks", Self.bookmarkInterval.parameter)
        if position != .now { request.query.append(position.map { ("from", "\($0)") } ?? ("snapshot", nil)) }
        return request
    }
}
