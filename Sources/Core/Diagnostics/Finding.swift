package import JSON
import Primitives

/// Something that is wrong or soon will be, in words for people.
package struct Finding: Sendable, Equatable {
    /// How much it harms, the worst first.
    package enum Severity: String, Sendable, CaseIterable, Comparable {
        /// Clients can't do what they want to.
        case critical
        /// Something is slow or missing, or the next failure is critical.
        case warning
        /// Nothing is broken, and somebody should know.
        case notice

        /// Orders by harm.
        package static func < (a: Severity, b: Severity) -> Bool { a.place < b.place }
        private var place: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }

    /// What can be found. The names are part of the interface. Those that are equally severe are told in this
    /// order, causes before what comes of them.
    package enum Code: String, Sendable, CaseIterable {
        case noQuorum = "no_quorum"
        case noLeader = "no_leader"
        case foreignHistory = "foreign_history"
        case nodeDiverged = "node_diverged"
        case replicasDiverged = "replicas_diverged"
        case diskFull = "disk_full"
        case memoryFull = "memory_full"
        case diskStalled = "disk_stalled"
        case nodeDown = "node_down"
        case nodeSilent = "node_silent"
        case wrongNode = "wrong_node"
        case noVote = "no_vote"
        case linkCut = "link_cut"
        case datagramsLost = "datagrams_lost"
        case diskSlow = "disk_slow"
        case linkThin = "link_thin"
        case linkSlow = "link_slow"
        case nodeBehind = "node_behind"
        case nodePaused = "node_paused"
        case leaderChanges = "leader_changes"
        case clockWrong = "clock_wrong"
        case memoryLow = "memory_low"
        case descriptorsLow = "descriptors_low"
        case certificateEnds = "certificate_ends"
        case certificateInvalid = "certificate_invalid"
        case backupFailed = "backup_failed"
        case backupOverdue = "backup_overdue"
        case stateUnverified = "state_unverified"
        case backupRetentionFailed = "backup_retention_failed"
        case nameNotFound = "name_not_found"
        case nameSlow = "name_slow"
        case clientsRefused = "clients_refused"
        case queueFull = "queue_full"
        case queueGrows = "queue_grows"
        case tasksFail = "tasks_fail"
        case scheduleLate = "schedule_late"
        case lockHeld = "lock_held"
        case watchersBehind = "watchers_behind"
        case hotKey = "hot_key"
        case bigValues = "big_values"
        case faultsAct = "faults_act"
        case versionsDiffer = "versions_differ"
    }

    /// What it is; of another release it may be one that this one does not know.
    package var code: String
    /// How much it harms.
    package var severity: Severity
    /// What is wrong, in a sentence.
    package var detail: String
    /// The nodes that it is about; none if it is about something that all of them hold.
    package var nodes: [String]
    /// Since when it is so, if that is known (RFC 3339).
    package var since: String?
    /// The figures behind the sentence.
    package var evidence: [JSONValue.Member]
    /// What it does to clients.
    package var effect: String
    /// What to do next, as a command.
    package var next: String

    init(
        _ code: Code, _ severity: Severity, _ detail: String, on nodes: [String] = [],
        since: WallTime? = nil, _ evidence: [Fact] = [], effect: String, next: String
    ) {
        self.code = code.rawValue
        (self.severity, self.detail, self.nodes, self.effect, self.next) = (
            severity, detail, nodes, effect, next
        )
        self.since = since?.rfc3339
        self.evidence = evidence.map(\.member)
    }

    /// The place of its code among all; those of other releases come last.
    private var rank: Int { Code(rawValue: code).flatMap { Code.allCases.firstIndex(of: $0) } ?? .max }

    /// Findings by harm, each once: two nodes may tell of the same thing.
    package static func ranked(_ all: [Finding]) -> [Finding] {
        var ranked: [Finding] = []
        for finding in all where !ranked.contains(where: { $0.isSame(as: finding) }) {
            ranked.append(finding)
        }
        return ranked.sorted {
            $0.severity == $1.severity
                ? ($0.rank, $0.nodes.first ?? "", $0.detail) < ($1.rank, $1.nodes.first ?? "", $1.detail)
                : $0.severity < $1.severity
        }
    }

    /// A line between two nodes is the same from both ends, and the cluster has one leader.
    private func isSame(as other: Finding) -> Bool {
        guard code == other.code else { return false }
        if code == Code.leaderChanges.rawValue { return true }
        return nodes.sorted() == other.nodes.sorted() && (nodes.count > 1 || detail == other.detail)
    }
}

/// A figure behind a finding.
struct Fact {
    let member: JSONValue.Member

    init(_ name: String, _ value: JSONValue) { member = JSONValue.Member(name, value) }
    init(_ name: String, _ number: Int) { self.init(name, .integer(Int64(number))) }
    init(_ name: String, _ text: String?) { self.init(name, text.map { .string($0) } ?? .null) }
    init(_ name: String, _ time: WallTime?) { self.init(name, time?.rfc3339) }
    init(_ name: String, _ span: Instant.Span?) {
        self.init(name, span.map { .integer($0.milliseconds) } ?? .null)
    }
}

// MARK: - As JSON

extension Finding {
    /// Writes it as an object.
    package func write(to json: inout JSONWriter) {
        json.beginObject()
        json.field("code", code)
        json.field("severity", severity.rawValue)
        json.field("detail", detail)
        json.name("nodes")
        json.beginArray()
        for node in nodes { json.string(node) }
        json.endArray()
        if let since { json.field("since", since) }
        json.name("evidence")
        json.value(.object(evidence))
        json.field("effect", effect)
        json.field("next", next)
        json.endObject()
    }

    /// Reads what another node, perhaps of another release, has written; nil if it is no finding.
    package init?(_ json: JSONValue) {
        guard let code = json["code"]?.string, let detail = json["detail"]?.string else { return nil }
        (self.code, self.detail) = (code, detail)
        severity = json["severity"]?.string.flatMap(Severity.init) ?? .notice
        nodes = json["nodes"]?.elements?.compactMap(\.string) ?? []
        since = json["since"]?.string
        evidence = json["evidence"]?.members ?? []
        effect = json["effect"]?.string ?? ""
        next = json["next"]?.string ?? ""
    }
}
