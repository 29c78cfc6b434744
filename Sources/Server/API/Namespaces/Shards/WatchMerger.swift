import HTTP
import JSON
import Primitives
import Watches

/// Merges the shards' watch streams. Each shard's order is kept, and each complete revision comes with the
/// position from which a new stream would continue.
final class WatchMerger: ShardMerger {
    private struct Shard {
        var response = ShardResponse()
        /// The stream's bytes, the start of the next line in them, and how far that line has been searched.
        var input: [UInt8] = [], start = 0, searched = 0
        var isInSnapshot: Bool
        var hasEnded = false
        /// Whether the replica has said goodbye, and no other has continued its stream yet.
        var isLeaving: Bool = false
        var resumptions: Int = 0
        /// Whether no line has arrived since the last heartbeat of the merged stream.
        var isSilent: Bool = true
        /// The heartbeat of a stream that starts at a future revision.
        var waitingLine: [UInt8]?

        var isStreaming: Bool { response.head?.status == 200 }

        /// Returns the end of the next line; nil if it is incomplete.
        mutating func lineEnd() -> Int? {
            let end = input[searched...].firstIndex(of: UInt8(ascii: "\n"))
            searched = end ?? input.count
            return end
        }

        /// Removes the line that ends at `end`. An idle stream keeps no buffer, even after a large line.
        mutating func takeLine(endingAt end: Int) -> ArraySlice<UInt8> {
            let line: ArraySlice<UInt8> = input[start..<end]
            start = end + 1
            if start == input.count {
                input = []
                start = 0
            }
            searched = start
            return line
        }
    }

    private static let linesPerStep = 256
    /// For each shard. Replicas that say goodbye at once must not cause an endless series of calls.
    private static let maxResumptions: Int = 16

    let isEndless = true
    private let context: MergeContext
    private let watch: WatchRequest
    private let from: StreamPosition?
    private var position: StreamPosition
    private var shards: [Shard]
    private var sent = 0
    private var hasBegun = false
    /// The shard that is read next. It does not change in the middle of a revision.
    private var current = 0, isMidRevision = false
    private var snapshotsLeft: Int
    private var revisionsLeft: Int
    private var output: [UInt8] = []
    private var isHeartbeatDue: Bool = false

    init(_ watch: WatchRequest, from: StreamPosition?, _ context: MergeContext) {
        (self.watch, self.from, self.context) = (watch, from, context)
        let isSnapshot = from == nil && watch.start == .snapshot
        shards = context.shards.map { _ in Shard(isInSnapshot: isSnapshot) }
        position = StreamPosition(from?.numbers ?? shards.map { _ in 0 }, history: context.history)
        (snapshotsLeft, revisionsLeft) = (isSnapshot ? shards.count : 0, watch.maxRevisions ?? .max)
    }

    var bufferedBytes: Int { shards.indices.reduce(0) { $0 + shards[$1].input.capacity } }

    func receive(head: HTTP.Response?, body: [UInt8], isLast: Bool, from index: Int) {
        let isStreaming = head?.status == 200 || shards[index].isStreaming
        shards[index].response.append(head: head, body: isStreaming ? [] : body, isLast: isLast)
        guard isStreaming else { return }
        if head != nil { shards[index].isLeaving = false }
        if from == nil, shards[index].resumptions == 0,
            let revision = head?.fieldText("Parley-Revision").flatMap({ UInt64($0) })
        {
            position.numbers[index] = revision + 1
        }
        shards[index].input.removeFirst(shards[index].start)
        (shards[index].searched, shards[index].start) = (shards[index].searched - shards[index].start, 0)
        shards[index].input += body
    }

    func fail(_ problem: Problem, from shard: Int) { shards[shard].response.fail(problem) }
    func wantsMore(from shard: Int) -> Bool { shards[shard].lineEnd() == nil }

    func next() -> MergeStep? {
        if sent < shards.count {
            sent += 1
            return request(to: sent - 1, from: from)
        }
        guard hasBegun else { return begin() }
        var (lines, idle) = (0, 0)
        while lines < Self.linesPerStep, idle < shards.count, output.count < 64 << 10 {
            switch advance(current) {
            case .finished: return .end(takeOutput())
            case .resumed: return request(to: current, from: position)
            case .read: (lines, idle) = (lines + 1, 0)
            case .idle: idle = isMidRevision ? shards.count : idle + 1
            }
            if !isMidRevision { current = (current + 1) % shards.count }
        }
        if !output.isEmpty { return .write(takeOutput()) }
        return idle < shards.count ? .pause : nil
    }

    private func request(to index: Int, from start: StreamPosition?) -> MergeStep {
        var changes: [(name: String, value: String?)] = [("max", nil)]
        if let start { changes += [("from", "\(start.numbers[index])"), ("snapshot", nil)] }
        return .request(context.request.replacingParameters(changes), shard: index)
    }

    private func begin() -> MergeStep? {
        if let index = shards.firstIndex(where: { $0.response.problem != nil && !$0.isStreaming }),
            let problem = shards[index].response.problem
        {
            return context.respond(context.attribute(problem, to: index))
        }
        guard shards.allSatisfy(\.isStreaming) else { return nil }
        hasBegun = true
        bookmark()
        var head: HTTP.Response = context.streamHead(isEvents: watch.filter.format == .events)
        let histories: [String] = shards.compactMap { $0.response.head?.fieldText("Parley-History") }
        if histories.count == shards.count {
            head.addField("Parley-History", HistoryID(fnv1a(histories.joined().utf8)).description)
        }
        return .begin(head)
    }

    private enum Progress { case read, idle, resumed, finished }

    /// Handles a shard's next line, or the end of its stream.
    private func advance(_ index: Int) -> Progress {
        // Changes must follow the snapshots of all shards.
        guard !shards[index].hasEnded, shards[index].isInSnapshot || snapshotsLeft == 0 else { return .idle }
        if let end = shards[index].lineEnd() {
            return handle(shards[index].takeLine(endingAt: end), from: index) ? .read : .finished
        }
        guard shards[index].response.isComplete else { return .idle }
        if shards[index].isLeaving {
            guard shards[index].response.problem == nil else {
                sayGoodbye()
                return .finished
            }
            shards[index].response = ShardResponse()
            shards[index].resumptions += 1
            return .resumed
        }
        if shards[index].response.problem != nil || watch.wait == nil || shards[index].isInSnapshot
            || isMidRevision
        {
            let problem =
                shards[index].response.problem ?? Problem(.namespaceUnavailable, "its stream has ended")
            end(with: problem, from: index)
            return .finished
        }
        shards[index].hasEnded = true
        guard shards.allSatisfy(\.hasEnded) else { return .read }
        bookmark()
        return .finished
    }

    /// Returns false if the line ends the merged stream.
    private func handle(_ line: ArraySlice<UInt8>, from index: Int) -> Bool {
        guard let json = try? JSONValue(parsing: line) else { return true }
        if let error = json["error"] {
            end(with: Problem(json: error), from: index)
            return false
        }
        shards[index].isSilent = false
        shards[index].waitingLine = nil
        if let bookmark = json["bookmark"]?.unsigned { position.numbers[index] = bookmark + 1 }
        if json["bye"] != nil {
            // The shard may have moved. A new stream would start its snapshot or its wait again.
            shards[index].isLeaving =
                !isMidRevision && !shards[index].isInSnapshot && watch.wait == nil
                && shards[index].resumptions < Self.maxResumptions
            if !shards[index].isLeaving { sayGoodbye() }
            return shards[index].isLeaving
        }
        if json["snapshot_end"] != nil {
            (shards[index].isInSnapshot, snapshotsLeft) = (false, snapshotsLeft - 1)
            bookmark { $0.field("snapshot_end", true) }
        } else if json["bookmark"] != nil {
            isHeartbeatDue = true
        } else if json["waiting_for"] != nil, json["current_revision"] == nil {
            shards[index].waitingLine = Array(line)
            isHeartbeatDue = true
        } else if json["events"] != nil, let revision = json["revision"]?.unsigned {
            isMidRevision = json["more"] != nil
            if !isMidRevision { (position.numbers[index], revisionsLeft) = (revision + 1, revisionsLeft - 1) }
            // The shard's own position is the line's last field.
            let own: Int = json["position"]?.string.map { #","position":"""#.utf8.count + $0.utf8.count } ?? 0
            write(line.dropLast(own), from: index, hasPosition: !isMidRevision)
        } else if json["items"] != nil, json["more"] == nil {
            // A shard of release 0.5.0 does not mark the lines of a snapshot.
            write(line.dropLast() + #","more":true}"#.utf8, from: index, hasPosition: false)
        } else if json["items"] != nil || watch.filter.format == .lines {
            write(line, from: index, hasPosition: false)
        }
        if isHeartbeatDue, !isMidRevision, revisionsLeft > 0 { writeHeartbeat() }
        return revisionsLeft > 0
    }

    /// A heartbeat vouches for all shards, so it waits until each has sent something since the last one.
    private func writeHeartbeat() {
        guard !shards.contains(where: { $0.isSilent && !$0.hasEnded }) else { return }
        isHeartbeatDue = false
        for index in shards.indices {
            shards[index].isSilent = true
            guard let line = shards[index].waitingLine.take(), watch.filter.format == .lines else { continue }
            write(line[...], from: index, hasPosition: false)
        }
        bookmark()
    }

    // MARK: Output

    private func takeOutput() -> [UInt8] {
        defer { output = [] }
        return output
    }

    /// Passes a shard's line on. Its last byte is dropped.
    private func write(_ line: ArraySlice<UInt8>, from index: Int, hasPosition: Bool) {
        let isEvents = watch.filter.format == .events
        if isEvents { output += ((hasPosition ? "id: \(position)\n" : "") + "event: change\ndata: ").utf8 }
        output += line.dropLast()
        output += (",\"shard\":\(index)" + (isEvents ? "}\n\n" : "}\n")).utf8
        if hasPosition { position.add(toLastItemOf: &output, watch.filter.format) }
    }

    /// Writes the position. There is none within a snapshot or a revision.
    private func bookmark(event: String = "bookmark", _ members: (inout JSONWriter) -> Void = { _ in }) {
        let isComplete: Bool = snapshotsLeft == 0 && !isMidRevision
        guard isComplete || event == "bye" else { return }
        if isComplete, watch.filter.format == .events { output += "id: \(position)\n".utf8 }
        output += watchLine(event, watch.filter.format) { json in
            members(&json)
            if isComplete { json.field("position", position.description) }
        }
    }

    private func sayGoodbye() { bookmark(event: "bye") { $0.field("bye", "shutting_down") } }

    private func end(with problem: Problem, from index: Int) {
        bookmark()
        output += context.api.line(context.attribute(problem, to: index), watch.filter.format, context: nil)
    }
}
