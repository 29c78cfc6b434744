import JSON

/// Reads whole revisions from a watch, and resumes after the last one when the connection changes.
final class RevisionReader {
    enum Position: Equatable {
        case now
        /// The existing keys come first, as if one revision had written them.
        case snapshot
        case from(UInt64)
        /// After a revision that the cluster has reached.
        case after(UInt64)
        case shards(String)
    }

    private static let bookmarkInterval = Duration.seconds(1)

    var position: Position
    private var history: WatchHistory = WatchHistory()
    private let stream: LineStream
    private let selection: (name: String, value: String)

    init(_ sender: RequestSender, _ selection: (name: String, value: String), start: Position) {
        stream = LineStream(sender, heartbeat: Self.bookmarkInterval)
        (self.selection, position) = (selection, start)
    }

    func next() async throws -> [AsyncParley.Change] {
        var changes: [AsyncParley.Change] = []
        while true {
            switch try await stream.next(request) {
            case .connected(let revision):
                try checkHistory()
                // An interrupted revision or snapshot is sent again from its start.
                changes = []
                if position == .now, let revision { position = .after(revision) }
            case .line(let json):
                let line = Fields(json: json, endpoint: stream.endpoint)
                for item in line.objects("items") {
                    changes.append(try .init(item, revision: item.number("revision")))
                }
                for event in line.objects("events") {
                    changes.append(try .init(event, revision: line.number("revision")))
                }
                let isComplete = json["snapshot_end"] != nil || (json["events"] != nil && json["more"] == nil)
                if isComplete || (changes.isEmpty && position != .snapshot) { advance(past: json) }
                if isComplete { return changes }
            }
        }
    }

    private func checkHistory() throws {
        let id: String? = stream.header(WatchHistory.header)
        let isResuming: Bool = position != .snapshot && position != .now
        guard let problem = history.connect(to: id, at: stream.endpoint, isResuming: isResuming) else {
            return
        }
        stream.disconnect()
        throw ClientError.refused(problem)
    }

    private func advance(past line: JSONValue) {
        if let shards = line.text("position") { return position = .shards(shards) }
        guard let revision = line.number("bookmark") ?? line.number("revision") else { return }
        switch position {
        case .from(let known) where revision < known, .after(let known) where revision < known: break
        default: position = .after(revision)
        }
    }

    private var request: ParleyRequest {
        var request = ParleyRequest("GET", "/watch")
        request.add(selection.name, selection.value)
        request.add("bookmarks", Self.bookmarkInterval.parameter)
        switch position {
        case .now: break
        case .snapshot: request.query.append(("snapshot", nil))
        case .from(let revision): request.add("from", "\(revision)")
        // With `from`, a cluster that has lost its history would silently wait for the revision.
        case .after(let revision): request.headers.append(("Last-Event-ID", "\(revision)"))
        case .shards(let position): request.add("from", position)
        }
        return request
    }
}
