package import Primitives

/// The state of a group's replicas, as one node sees it.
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
    /// Set if the group is one that carries shards of the namespace.
    package var carrier: (group: Int, shards: [String])?

    package init(name: String, requestedReplicas: Int) {
        (self.name, self.requestedReplicas) = (name, requestedReplicas)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let found: [Finding] = [
            quorumFinding(reporter), changeFinding(reporter), localFinding(reporter), voteFinding(reporter),
        ].compactMap(\.self)
        guard carrier?.shards.isEmpty == true else { return found }
        return found.map {
            Finding(
                .namespaceDegraded, .notice, $0.detail, on: $0.nodes, evidence,
                effect: "No shard can move to this group meanwhile. The other groups keep serving theirs.",
                next: "parley placement --endpoints \(reporter.url)")
        }
    }

    private var evidence: [Evidence] {
        [Evidence("namespace", name)] + (carrier.map { [Evidence("group", $0.group)] } ?? [])
    }

    private var label: String {
        guard let (group, shards) = carrier else { return name }
        return "\(name) (group \(group), with \(shards.isEmpty ? "no shard" : formatShortList(shards)))"
    }

    /// The name under which commands and paths reach the group.
    private var target: String { carrier?.shards.first ?? name }

    /// Restoring the whole namespace would also roll back the shards of its other groups.
    private var otherRestores: String {
        carrier?.shards.count ?? 0 > 1 ? ", likewise for each other shard of the group" : ""
    }

    /// The commands for a lost quorum, in order. The members can be removed only after the first.
    private var recoverySteps: String {
        let namespace: Substring = name.prefix { $0 != "." }
        let first: String =
            unreachable.count < voters.count
            ? "recover \(namespace)" : "restore \(target) --confirm \(namespace)\(otherRestores)"
        return (["parley ns \(first)"] + unreachable.sorted().map { "parley members remove \($0)" })
            .joined(separator: ", then ")
    }

    private func quorumFinding(_ reporter: ReportingNode) -> Finding? {
        if awaitsHosts {
            return Finding(
                .namespaceUnavailable, .critical,
                "The restored namespace \(label) waits for a node with enough memory.", evidence,
                effect: "It serves no requests yet. Its data is on the disk of \(formatList(voters)).",
                next: "parley serve --join \(reporter.url) --as host  # on another machine")
        }
        if hasNoLeader, unreachable.count * 2 < voters.count {
            return Finding(
                .namespaceUnavailable, .critical,
                "The namespace \(label) has no leader on \(reporter.node), although most of its nodes "
                    + "are up.",
                on: [reporter.node], evidence, effect: "Its requests to that node fail.",
                next: "curl '\(reporter.url)/ns/\(target)/readyz?verbose'")
        }
        guard !unreachable.isEmpty else {
            guard joining.isEmpty, voters.count < requestedReplicas else { return nil }
            return Finding(
                .namespaceDegraded, .warning,
                "The namespace \(label) has \(voters.count) of \(requestedReplicas) replicas, because the "
                    + "cluster has too few nodes with enough memory, disk space and file descriptors.",
                evidence, effect: "It tolerates fewer failures.",
                next: "parley serve --join \(reporter.url) --as host  # on another machine")
        }
        let detail =
            "\(unreachable.count) of the \(voters.count) replicas of the namespace \(label) "
            + "\(plural(unreachable.count, "is", "are")) unreachable: \(formatList(unreachable))."
        guard unreachable.count * 2 < voters.count else {
            return Finding(
                .namespaceUnavailable, .critical, detail, evidence,
                effect: (carrier == nil ? "The namespace has" : "These shards have")
                    + " no quorum. Other namespaces are not affected.",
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
            "The replica of the namespace \(label) on \(reporter.node) has no vote: \(missingVote).",
            on: [reporter.node], evidence,
            effect: "While this holds for half of its replicas or more, the namespace accepts no writes; if "
                + "they have lost their data, parley ns recover continues from the others.",
            next: "curl '\(reporter.url)/ns/\(target)/readyz?verbose'")
    }

    private func changeFinding(_ reporter: ReportingNode) -> Finding? {
        guard !joining.isEmpty, changeDuration > Self.changeThreshold else { return nil }
        guard !isRestoring else {
            return Finding(
                .namespaceUnavailable, .critical,
                "The restored namespace \(label) is still being copied to \(formatList(joining)).",
                since: reporter.ago(changeDuration), evidence, effect: "It serves no requests yet.",
                next: "curl \(reporter.url)/ns/\(name)/restore")
        }
        let isNew = voters.isEmpty
        return Finding(
            isNew ? .namespaceUnavailable : .namespaceDegraded, isNew ? .critical : .notice,
            isNew
                ? "The namespace \(label) is still being created, which needs all of \(formatList(joining))."
                : "The namespace \(label) is still being copied to \(formatList(joining)).",
            since: reporter.ago(changeDuration), evidence,
            effect: isNew ? "It serves no requests yet." : "The move finishes when the copy has caught up.",
            next: "parley ns show \(target) --endpoints \(reporter.url)")
    }

    private func localFinding(_ reporter: ReportingNode) -> Finding? {
        guard let (reason, directory) = localFailure else { return nil }
        let isOnlyCopy = voters == [reporter.node]
        return Finding(
            isOnlyCopy ? .namespaceUnavailable : .namespaceDegraded, isOnlyCopy ? .critical : .warning,
            "The replica of the namespace \(label) on \(reporter.node) does not work: \(reason).",
            on: [reporter.node], evidence + [Evidence("directory", directory)],
            effect: isOnlyCopy ? "The namespace serves no requests." : "It tolerates fewer failures.",
            next: isOnlyCopy
                ? "parley ns restore \(target)  # or ns delete, unless \(directory) can be repaired or put "
                    + "back\(otherRestores)"
                : "curl \(reporter.url)/ns/\(target)  # if the other replicas work, stop \(reporter.node), "
                    + "move \(directory) aside and start it")
    }
}
