import CLISupport
import JSON
import ParleyClient

/// A line of a node's output: a log record, or plain text such as a startup error.
struct LogLine {
    var time: String?
    var level: String?
    var message: String
    /// The event type that `parley serve` puts in the record's metadata.
    var event: String?
    var leader: String?
    var term: UInt64?

    init(_ bytes: some Collection<UInt8>) {
        guard let json = try? JSONValue(parsing: Array(bytes)), let message = json.text("message") else {
            self.message = Terminal.printable(Array(bytes))
            return
        }
        time = json.text("time")
        level = json.text("level")
        self.message = Terminal.printable(Array(message.utf8))
        event = json.text("event")
        leader = json.text("leader")
        term = json.text("term").flatMap { UInt64($0) }
    }

    /// Whether the line is a warning, an error or plain text.
    var isWarningOrError: Bool {
        guard let level else { return true }
        return ["warning", "error", "critical"].contains(level)
    }

    /// The time of day, as in `10:52:33.120`.
    var timeOfDay: String {
        guard let time, time.count >= 24 else { return "            " }
        return String(time.dropFirst(11).dropLast(1))
    }
}
