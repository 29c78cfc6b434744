package import Primitives

/// The state of a namespace's replicas, as one node sees it.
package struct NamespaceStats: DiagnosticCheck {
    /// How long creating a namespace or moving a replica may take before it is reported.
    private static let changeThreshold = Instant.TimeAmount.seconds(30)

    private let name: String
    private let requestedReplicas: Int
    /// The nodes of the voting replicas, and those of them that are unreachable.
    package var voters: [String] = [], unreachable: [String] = []
    /// The nodes whose replicas have not become voters yet, and for how long this node has seen that.
    package var joining: [String] = [], changeDuration = Instant.TimeAmount.zero
    package var isRestoring: Bool = false
    package var awaitsHosts: Bool = false
    /// Whether this node's replica is a voter and has been without a leader for several seconds.
    package var hasNoLeader = false
    /// Why this node's replica, which should be a voter, has had no vote for several seconds.
    package var missingVote: String?
    /// Why this node's replica does not work, and its data directory.
    package var localFailure: (reason: String, directory: String)?

    package init(name: String, requestedReplicas: Int) {
        (self.name, self.requestedReplicas) = (name, requestedReplicas)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [quorumFinding(reporter), changeFinding(reporter), localFinding(reporter), voteFinding(reporter)]
            .compactMap(\.self)
    }

    private var evidence: [Evidence] { [Evidence("namespace", name)] }

    /// The commands for a lost quorum, in order. The members can be removed only after the first.
    private var recoverySteps: String {
        let namespace: Substring = name.prefix { $0 != "." }
        let first: String =
            unreachable.count < voters.count
            ? "recover \(namespace)" : "restore \(name) --confirm \(namespace)"
        return (["parley ns \(first)"] + unreachable.sorted().map { "parley members remove \($0)" })
            .joined(separator: ", then ")
    }

    private func quorumFinding(_ reporter: ReportingNode) -> Finding? {
        if awaitsHosts {
            return Finding(
                .namespaceUnavailable, .critical,
                "The restored namespace \(name) waits for a node with enough memory.", evidence,
                effect: "It serves no requests yet. Its data is on the disk of \(formatList(voters)).",
                next: "parley serve --join \(reporter.url) --as host  # on another machine")
        }
        if hasNoLeader, unreachable.count * 2 < voters.count {
            return Finding(
                .namespaceUnavailable, .critical,
                "The namespace \(name) has no leader on \(reporter.node), although most of its nodes are up.",
                on: [reporter.node], evidence, effect: "Its requests to that node fail.",
                next: "curl '\(reporter.url)/ns/\(name)/readyz?verbose'")
        }
        guard !unreachable.isEmpty else {
            guard joining.isEmpty, voters.count < requestedReplicas else { return nil }
            return Finding(
                .namespaceDegraded, .warning,
                "The namespace \(name) has \(voters.count) of \(requestedReplicas) replicas, because the "
                    + "cluster has too few nodes with enough memory, disk space and file descriptors.",
                evidence, effect: "It tolerates fewer failures.",
                next: "parley serve --join \(reporter.url) --as host  # on another machine")
        }
        let detail =
            "\(unreachable.count) of the \(voters.count) replicas of the namespace \(name) "
            + "\(plural(unreachable.count, "is", "are")) unreachable: \(formatList(unreachable))."
        guard unreachable.count * 2 < voters.count else {
            return Finding(
                .namespaceUnavailable, .critical, detail, evidence,
                effect: "The namespace has no quorum. Other namespaces are not affected.",
                next: "systemctl start parley  # on \(formatList(unreachable)); if gone for good: "
                    + recoverySteps)
        }
        return Finding(
            .namespaceDegraded, .warning, detail, evidence, effect: "It tolerates fewer failures.",
            next: "parley members remove \(unreachable[0])  # if it is gone for good; this moves its replicas"
        )
    }

    /// A leader stays in office while its followers respond, even if none of them may vote.
    private func voteFinding(_ reporter: ReportingNode) -> Finding? {
        guard let missingVote, unreachable.isEmpty else { return nil }
        return Finding(
            .namespaceDegraded, .warning,
            "The replica of the namespace \(name) on \(reporter.node) has no vote: \(missingVote).",
            on: [reporter.node], evidence,
            effect: "While this holds for half of its replicas or more, the namespace accepts no writes; if "
                + "they have lost their data, parley ns recover continues from the others.",
            next: "curl '\(reporter.url)/ns/\(name)/readyz?verbose'")
    }

    private func changeFinding(_ reporter: ReportingNode) -> Finding? {
        guard !joining.isEmpty, changeDuration > Self.changeThreshold else { return nil }
        guard !isRestoring else {
            return Finding(
                .namespaceUnavailable, .critical,
                "The restored namespace \(name) is still being copied to \(formatList(joining)).",
                since: reporter.ago(changeDuration), evidence, effect: "It serves no requests yet.",
                next: "curl \(reporter.url)/ns/\(name)/restore")
        }
        let isNew = voters.isEmpty
        return Finding(
            isNew ? .namespaceUnavailable : .namespaceDegraded, isNew ? .critical : .notice,
            isNew
                ? "The namespace \(name) is still being created, which needs all of \(formatList(joining))."
                : "The namespace \(name) is still being copied to \(formatList(joining)).",
            since: reporter.ago(changeDuration), evidence,
            effect: isNew ? "It serves no requests yet." : "The move finishes when the copy has caught up.",
            next: "parley ns show \(name) --endpoints \(reporter.url)")
    }

    private func localFinding(_ reporter: ReportingNode) -> Finding? {
        guard let (reason, directory) = localFailure else { return nil }
        let isOnlyCopy = voters == [reporter.node]
        return Finding(
            isOnlyCopy ? .namespaceUnavailable : .namespaceDegraded, isOnlyCopy ? .critical : .warning,
            "The replica of the namespace \(name) on \(reporter.node) does not work: \(reason).",
            on: [reporter.node], evidence + [Evidence("directory", directory)],
            effect: isOnlyCopy ? "The namespace serves no requests." : "It tolerates fewer failures.",
            next: isOnlyCopy
                ? "parley ns restore \(name)  # or ns delete, unless \(directory) can be repaired or put back"
                : "curl \(reporter.url)/ns/\(name)  # if the other replicas work, stop \(reporter.node), "
                    + "move \(directory) aside and start it")
    }
}
