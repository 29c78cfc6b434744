package import JSON
import Primitives

/// A current or imminent problem, described for an operator.
package struct Finding: Sendable, Equatable {
    /// The impact of a finding, most severe first.
    package enum Severity: String, Sendable, CaseIterable, Comparable {
        /// Client requests are failing.
        case critical
        /// Something is slow or missing, or one more failure would be critical.
        case warning
        /// Nothing is broken, but an operator should know.
        case notice

        /// Orders the more severe value first.
        package static func < (a: Severity, b: Severity) -> Bool { a.rank < b.rank }
        private var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }

    /// The kinds of findings. The raw values are part of the API. Findings of equal severity are reported in
    /// this order, which puts causes before their symptoms.
    package enum Code: String, Sendable, CaseIterable {
        case noQuorum = "no_quorum"
        case noLeader = "no_leader"
        case foreignHistory = "foreign_history"
        case nodeDiverged = "node_diverged"
        case replicasDiverged = "replicas_diverged"
        case diskFull = "disk_full"
        case memoryFull = "memory_full"
        case diskStalled = "disk_stalled"
        case nodeFlapping = "node_flapping"
        case nodeDown = "node_down"
        case nodeSilent = "node_silent"
        case wrongNode = "wrong_node"
        case noVote = "no_vote"
        case namespaceUnavailable = "namespace_unavailable"
        case namespaceDegraded = "namespace_degraded"
        case namespaceFull = "namespace_full"
        case issuerUnavailable = "issuer_unavailable"
        case issuerFull = "issuer_full"
        case localOnly = "local_only"
        case dnsUnpublished = "dns_unpublished"
        case portUnavailable = "port_unavailable"
        case placementBlocked = "placement_blocked"
        case sharedZone = "shared_zone"
        case overloaded
        case linkCut = "link_cut"
        case datagramsLost = "datagrams_lost"
        case diskSlow = "disk_slow"
        case linkThin = "link_thin"
        case linkSlow = "link_slow"
        case nodeBehind = "node_behind"
        case nodePaused = "node_paused"
        case nodeStarved = "node_starved"
        case leaderChanges = "leader_changes"
        case clockWrong = "clock_wrong"
        case memoryLow = "memory_low"
        case descriptorsLow = "descriptors_low"
        case certificateEnds = "certificate_ends"
        case certificateInvalid = "certificate_invalid"
        case secretRotating = "secret_rotating"
        case backupFailed = "backup_failed"
        case backupOverdue = "backup_overdue"
        case backupSettingDiffers = "backup_setting_differs"
        case backupLocationShared = "backup_location_shared"
        case auditRecordsLost = "audit_records_lost"
        case stateUnverified = "state_unverified"
        case backupRetentionFailed = "backup_retention_failed"
        case nameNotFound = "name_not_found"
        case nameSlow = "name_slow"
        case clientsRefused = "clients_refused"
        case checksBlocked = "checks_blocked"
        case checksLate = "checks_late"
        case serviceDown = "service_down"
        case queueFull = "queue_full"
        case queueGrows = "queue_grows"
        case subscriberBehind = "subscriber_behind"
        case tasksFail = "tasks_fail"
        case scheduleLate = "schedule_late"
        case locksDelayed = "locks_delayed"
        case lockHeld = "lock_held"
        case watchersBehind = "watchers_behind"
        case hotKey = "hot_key"
        case bigValues = "big_values"
        case insecureAllowed = "insecure_allowed"
        case faultsAct = "faults_act"
        case versionsDiffer = "versions_differ"
    }

    /// The kind of finding. A node of another release may report a code that is not in ``Code``.
    package var code: String
    package var severity: Severity
    /// A one-sentence description of the problem.
    package var detail: String
    /// The affected nodes. Empty if the finding is about replicated state.
    package var nodes: [String]
    /// When the problem began, if known (RFC 3339).
    package var since: String?
    /// The measurements that support the finding.
    package var evidence: [JSONValue.Member]
    /// The impact on clients.
    package var effect: String
    /// The suggested next step, as a shell command.
    package var next: String

    init(
        _ code: Code, _ severity: Severity, _ detail: String, on nodes: [String] = [],
        since: WallTime? = nil, _ evidence: [Evidence] = [], effect: String, next: String
    ) {
        self.code = code.rawValue
        (self.severity, self.detail, self.nodes, self.effect, self.next) = (
            severity, detail, nodes, effect, next
        )
        self.since = since?.rfc3339
        self.evidence = evidence.map(\.member)
    }

    /// The position of the code in ``Code``. Unknown codes sort last.
    private var rank: Int { Code(rawValue: code).flatMap { Code.allCases.firstIndex(of: $0) } ?? .max }

    /// Sorts findings by severity and removes duplicates, since two nodes may report the same problem.
    package static func ranked(_ all: [Finding]) -> [Finding] {
        var ranked: [Finding] = []
        for finding in all where !ranked.contains(where: { $0.isDuplicate(as: finding) }) {
            ranked.append(finding)
        }
        return ranked.sorted {
            $0.severity == $1.severity
                ? ($0.rank, $0.nodes.first ?? "", $0.detail) < ($1.rank, $1.nodes.first ?? "", $1.detail)
                : $0.severity < $1.severity
        }
    }

    /// Returns whether two findings describe the same problem. For example, both ends of a link report the
    /// same link problem, and all nodes report the same leader changes.
    private func isDuplicate(as other: Finding) -> Bool {
        guard code == other.code else { return false }
        if code == Code.leaderChanges.rawValue { return true }
        return nodes.sorted() == other.nodes.sorted() && (nodes.count > 1 || detail == other.detail)
    }
}

/// A named measurement that supports a finding.
struct Evidence {
    let member: JSONValue.Member

    init(_ name: String, _ value: JSONValue) { member = JSONValue.Member(name, value) }
    init(_ name: String, _ number: Int) { self.init(name, .integer(Int64(number))) }
    init(_ name: String, _ text: String?) { self.init(name, text.map { .string($0) } ?? .null) }
    init(_ name: String, _ time: WallTime?) { self.init(name, time?.rfc3339) }
    init(_ name: String, _ span: Instant.TimeAmount?) {
        self.init(name, span.map { .integer($0.milliseconds) } ?? .null)
    }
}

// MARK: - JSON

extension Finding {
    /// Writes the finding as a JSON object.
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

    /// Decodes a finding from another node, which may run a different release. Returns nil if the value is
    /// not a finding.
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
