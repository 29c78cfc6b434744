import CLISupport
import JSON
import ParleyClient

/// An option that names a past state of the store, by its revision or time.
struct HistoryOption {
    let name: String
    let text: String
    /// Advice for a state that has been compacted.
    private let alternative: String?

    init(_ name: String, _ text: String, ifCompacted alternative: String? = nil) {
        self.name = name
        self.text = text
        self.alternative = alternative
    }

    var isRevision: Bool { UInt64(text) != nil }

    private var label: String { "\(name) \(Terminal.printable(text.rawBytes))" }

    /// The error for a revision of keys in several shards.
    var spansShards: CommandFailure {
        .usage("\(label): shards have no common revision; specify a time, or one shard with --ns NAME.INDEX")
    }

    /// Converts the error of a read, naming this option if it is the cause.
    func failure(_ error: ClientError) -> CommandFailure {
        guard case .refused(let problem) = error, let json = try? JSONValue(parsing: problem.body) else {
            return CommandFailure(error)
        }
        switch problem.code {
        case "future_revision":
            let now: String = json.text("time") ?? "revision \(json.number("current_revision") ?? 0)"
            return CommandFailure(.failure, "\(label) is in the future: the cluster is at \(now)")
        case "compacted":
            let start: String = json.text("oldest_time") ?? "revision \(json.number("compact_revision") ?? 0)"
            let advice: String = alternative.map { "; \($0)" } ?? ""
            return CommandFailure(.failure, "\(label) was compacted: the history starts at \(start)\(advice)")
        case "cross_shard" where isRevision && problem.detail.contains("needs a single shard"):
            return spansShards
        case "bad_request" where ["from", "at", "rev"].contains(json.text("parameter")):
            return .usage("\(label) is neither a revision nor a time such as 2026-11-22T10:00:00Z")
        default: return CommandFailure(error)
        }
    }
}
