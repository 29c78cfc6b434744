import JSON
package import Primitives

/// The reachability of the members, as seen by the reporting node.
package struct MembershipStats: DiagnosticCheck {
    /// The result of a health query to a peer.
    package enum QueryResult: Sendable, Equatable {
        /// The peer returned its report.
        case reported
        /// A different node, or a node of another cluster, responded at the peer's URL.
        case wrongNode
        /// The peer has a different history ID (the cluster's random identity): its data comes from another
        /// bootstrap or restore.
        case foreignHistory
        /// The peer runs a release to which no node speaks.
        case tooOld(upgradeStep: String)
        /// The peer rejected the query.
        case rejected(status: Int)
        /// The query could not be delivered, for the given reason.
        case unreachable(String)
        /// The query timed out.
        case none

        var isResponding: Bool {
            switch self {
            case .reported, .rejected: true
            case .wrongNode, .foreignHistory, .tooOld, .unreachable, .none: false
            }
        }
    }

    /// A member of the cluster.
    package struct Peer: Sendable {
        /// The member's name and peer URL.
        package var name: String, url: String
        /// Whether the member counts towards a quorum: it is a voter, and has not lost Raft state that it had
        /// acknowledged (e.g. through a wiped disk).
        package var hasVote: Bool
        package var queryResult: QueryResult
        /// Whether other nodes report that they can reach this member.
        package var isReachableByOthers: Bool
        /// The time since the member's last message, or nil if none was ever received.
        package var silence: Instant.TimeAmount?
        /// How long no UDP datagram has arrived from the member, even though it responds to health queries.
        package var lostDatagrams: Instant.TimeAmount?
        /// The member's version, if known.
        package var version: String?
        /// Whether the member has a cluster key, if it reported that.
        package var hasClusterKey: Bool?

        /// Creates a healthy voter.
        package init(name: String, url: String) {
            (self.name, self.url) = (name, url)
            (hasVote, queryResult, isReachableByOthers) = (true, .reported, false)
        }

        fileprivate var rejectsCredentials: Bool { queryResult == .rejected(status: 403) }

        /// Whether a node responds at the member's URL, but with another identity or history.
        fileprivate var isForeign: Bool { queryResult == .wrongNode || queryResult == .foreignHistory }

        /// Whether the member counts as down. A member that has been unresponsive only briefly is not
        /// counted, because the problem may be transient.
        fileprivate var isDown: Bool {
            switch queryResult {
            case .none, .rejected(status: 403): silence.map { $0 >= .seconds(2) } ?? true
            case .reported, .rejected: false
            case .wrongNode, .foreignHistory, .tooOld, .unreachable: true
            }
        }
    }

    package var peers: [Peer] = []
    /// The number of voters, including this node if it is one, and whether this node counts towards a quorum.
    package var voters = 1, hasVote = true
    /// The leader known to this node, and how long this node has been without a leader.
    package var leader: String?, leaderless = Instant.TimeAmount.zero
    /// This node's version.
    package var version = ""
    /// Whether this node rejects peers that have no cluster key.
    package var requiresClusterKey = false

    /// Creates the stats of a single-node cluster.
    package init() {}

    private var quorum: Int { voters / 2 + 1 }
    private var availableVoters: Int { peers.count { $0.hasVote && !$0.isDown } + (hasVote ? 1 : 0) }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        quorumFindings(reporter) + clusterKeyFindings(reporter)
            + peers.compactMap { nodeDownFinding($0, reporter) }
            + peers.compactMap { datagramLossFinding($0, reporter) }
            + versionFindings(reporter)
    }

    /// Removes the findings that are only symptoms of a node being down.
    package func relevant(_ findings: [Finding]) -> [Finding] {
        let down = Set(peers.filter(\.isDown).map(\.name))
        let effects: Set = [Finding.Code.nodeBehind, .linkCut, .linkSlow, .linkThin]
        return findings.filter { finding in
            !effects.contains { $0.rawValue == finding.code } || down.isDisjoint(with: finding.nodes)
        }
    }

    /// Explanations of which peers' reports are missing, and why.
    package var unknown: [String] {
        peers.compactMap { peer in
            switch peer.queryResult {
            case .reported: nil
            case .wrongNode: "\(peer.name) could not be queried: a different node responds at \(peer.url)"
            case .foreignHistory:
                "\(peer.name) could not be queried: its data comes from a different bootstrap or restore"
            case .tooOld: "\(peer.name) could not be queried: its release is too old"
            case .rejected(status: 403):
                "\(peer.name) could not be queried: it returned status 403; compare the nodes' "
                    + "--cluster-key-file and TLS settings"
            case .rejected(let status): "\(peer.name) could not be queried: it returned status \(status)"
            case .unreachable, .none: "\(peer.name) did not respond, so its own findings are missing"
            }
        }
    }

    private func quorumFindings(_ reporter: ReportingNode) -> [Finding] {
        let foreign = peers.filter(\.isForeign).map(\.name)
        let down = peers.filter { $0.isDown && !$0.rejectsCredentials && !$0.isForeign }.map(\.name)
        let rejecting = peers.filter { $0.isDown && $0.rejectsCredentials }.map(\.name)
        let next = "parley status --endpoints \(reporter.url)"
        guard availableVoters >= quorum else {
            let others =
                (hasVote ? [] : [reporter.node]) + peers.filter { !$0.hasVote && !$0.isDown }.map(\.name)
            let parts = [
                down.isEmpty ? nil : "\(formatList(down)) \(plural(down.count, "does", "do")) not respond",
                rejecting.isEmpty
                    ? nil
                    : "\(formatList(rejecting)) \(plural(rejecting.count, "rejects", "reject")) "
                        + "its credentials",
                foreign.isEmpty
                    ? nil
                    : "a different node responds at the \(plural(foreign.count, "URL", "URLs")) of "
                        + formatList(foreign),
                others.isEmpty ? nil : "\(formatList(others)) \(plural(others.count, "has", "have")) no vote",
            ]
            return [
                Finding(
                    .noQuorum, .critical,
                    "\(reporter.node) needs \(quorum) of \(voters) voters for a quorum, but only "
                        + "\(availableVoters) \(plural(availableVoters, "is", "are")) available: "
                        + "\(formatList(parts.compactMap { $0 })).",
                    on: down + rejecting + foreign + others,
                    since: leaderless == .zero ? nil : reporter.ago(leaderless),
                    [
                        Evidence("there", availableVoters), Evidence("needed", quorum),
                        Evidence("voters", voters),
                    ],
                    effect: "This node can't accept writes, and serves reads only with consistency=stale.",
                    next: down.isEmpty
                        ? next
                        : """
                        sudo systemctl start parley  # on \(formatList(down)); if already running, check the \
                        network
                        """
                )
            ]
        }
        guard leader == nil, leaderless >= .seconds(5) else { return [] }
        return [
            Finding(
                .noLeader, .critical,
                """
                There has been no leader for \(formatDuration(leaderless)), although a quorum of nodes \
                responds.
                """,
                since: reporter.ago(leaderless),
                [Evidence("leaderless_ms", leaderless), Evidence("there", availableVoters)],
                effect: "Writes fail, and reads work only with consistency=stale.",
                next: "parley transitions --algorithm raft --endpoints \(reporter.url)")
        ]
    }

    /// Reports the peers that this node rejects for lack of a cluster key. They accept this node's requests,
    /// so the health query alone shows nothing wrong.
    private func clusterKeyFindings(_ reporter: ReportingNode) -> [Finding] {
        let keyless = peers.filter { $0.hasClusterKey == false }.map(\.name)
        guard requiresClusterKey, !keyless.isEmpty else { return [] }
        return [
            Finding(
                .wrongNode, leader == nil ? .critical : .warning,
                "\(reporter.node) has a cluster key and rejects the requests of \(formatList(keyless)), "
                    + "which \(plural(keyless.count, "has", "have")) none. Start all nodes with the same "
                    + "--cluster-key-file, or all without it.",
                on: [reporter.node] + keyless,
                effect: "Replication and elections between these nodes fail.",
                next: "ps -C parley -o args  # on each node; also check PARLEY_CLUSTER_KEY_FILE")
        ]
    }

    private var quorumImpact: String {
        let spare = availableVoters - quorum
        if spare < 0 {
            return
                "This node and others are unavailable, so the cluster has no quorum and can't accept writes."
        }
        return spare == 0
            ? "Writes continue, but will stop if one more node fails."
            : """
            Writes continue; the cluster can tolerate the loss of \(spare) more \
            \(plural(spare, "node", "nodes")).
            """
    }

    private func nodeDownFinding(_ peer: Peer, _ reporter: ReportingNode) -> Finding? {
        guard peer.isDown else { return nil }
        let since = peer.silence.map { reporter.ago($0) }
        let evidence = [Evidence("url", peer.url), Evidence("last_heard", since)]
        func makeFinding(
            _ code: Finding.Code, _ detail: String, _ more: [Evidence] = [], effect: String? = nil,
            next: String
        ) -> Finding {
            Finding(
                code, .warning, detail, on: [peer.name], since: since, evidence + more,
                effect: effect ?? quorumImpact,
                next: next)
        }
        if peer.queryResult == .foreignHistory {
            return Finding(
                .foreignHistory, .critical,
                "\(peer.name) and \(reporter.node) have data from different bootstraps or restores, and "
                    + "exchange no messages. Stop the node with the wrong data, move its data directory "
                    + "aside, and start it again with the --cluster-name of the others and --join.",
                on: [peer.name], since: since, evidence, effect: quorumImpact,
                next: "parley doctor --endpoints \(peer.url)")
        }
        if case .tooOld(let step) = peer.queryResult {
            return makeFinding(
                .wrongNode, "\(peer.name) runs a release before 0.5.0, or with --max-level below 5: \(step).",
                next: "parley --version  # on \(peer.name)")
        }
        if peer.queryResult == .wrongNode {
            return makeFinding(
                .wrongNode,
                "A different node responds at \(peer.url), the URL of \(peer.name). If one of the two is "
                    + "left over from before a restore, stop it, move its data directory aside, and start it "
                    + "again with the --cluster-name of the others and --join.",
                next: "parley doctor --endpoints \(peer.url)  # and compare --cluster and --cluster-name")
        }
        if peer.rejectsCredentials {
            // A 403 does not show which side is wrong, so only a node with a quorum blames the peer.
            let advice =
                availableVoters >= quorum && leader != nil
                ? "Check the cluster key, TLS settings and peer secret of \(peer.name). If it is left over "
                    + "from another bootstrap or restore, it may be serving that data: stop it."
                : "Check the cluster key, TLS settings and peer secret of \(reporter.node)."
            return makeFinding(
                .wrongNode, "\(peer.name) rejects the peer credentials of \(reporter.node). \(advice)",
                next: "journalctl -u parley -n 20  # on \(reporter.node) and \(peer.name)")
        }
        if peer.isReachableByOthers {
            return Finding(
                .linkCut, .warning, "\(reporter.node) can't reach \(peer.name), although other nodes can.",
                on: [reporter.node, peer.name], since: since, evidence,
                effect:
                    """
                    If one of the two nodes is the leader, the other falls behind, which may cause elections.
                    """,
                next: "parley gossip detector --endpoints \(reporter.url)  # then check the firewalls")
        }
        if case .unreachable(let reason) = peer.queryResult {
            return makeFinding(
                .nodeDown, "\(peer.name) is down, or unreachable at \(peer.url).",
                [Evidence("reason", reason)], next: "journalctl -u parley -n 20  # on \(peer.name)")
        }
        return makeFinding(
            .nodeSilent, "\(peer.name) is not responding: it is paused or partitioned.",
            next: "ps -C parley -o pid,stat,etime  # on \(peer.name); T: stopped, D: waiting for disk I/O")
    }

    private func datagramLossFinding(_ peer: Peer, _ reporter: ReportingNode) -> Finding? {
        guard peer.queryResult.isResponding, !peer.isDown, let span = peer.lostDatagrams, span >= .seconds(15)
        else { return nil }
        return Finding(
            .datagramsLost, .warning,
            "\(peer.name) responds to \(reporter.node) over TCP, but no UDP datagrams get through.",
            on: [reporter.node, peer.name], since: reporter.ago(span), [Evidence("url", peer.url)],
            effect:
                """
                Gossip events, broadcasts and global snapshots don't reach the peer, and its clock is not \
                checked.
                """,
            next: "ss -lun  # on \(peer.name): its port must also be open for UDP, including in firewalls")
    }

    private func versionFindings(_ reporter: ReportingNode) -> [Finding] {
        var nodes: [String: [String]] = [version: [reporter.node]]
        for peer in peers { if let version = peer.version { nodes[version, default: []].append(peer.name) } }
        guard nodes.count > 1 else { return [] }
        let sorted = nodes.sorted { $0.key < $1.key }
        let runs = sorted.map {
            "\(formatList($0.value.sorted())) \(plural($0.value.count, "runs", "run")) \($0.key)"
        }
        return [
            Finding(
                .versionsDiffer, .notice, "The nodes run different versions: \(formatList(runs)).",
                on: nodes.values.joined().sorted(),
                sorted.map { Evidence($0.key, $0.value.sorted().joined(separator: ",")) },
                effect: "Requests that need the newer version are rejected until all nodes run that version.",
                next: "parley members --endpoints \(reporter.url)")
        ]
    }
}

/// A replica that can't vote yet or is lagging, as reported by itself or by the leader.
package enum ReplicaStats: DiagnosticCheck {
    /// The node can't vote yet, for the given reason.
    case withoutVote(String)
    /// A peer's log is behind the leader's by `entries` entries, and by the given time if known.
    case behind(peer: String, entries: Int, Instant.TimeAmount?)
    /// A peer has acknowledged nothing to the current leader, which therefore does not know the peer's log.
    case unacknowledged(peer: String)

    package func findings(by reporter: ReportingNode) -> [Finding] {
        switch self {
        case .withoutVote(let reason):
            return [
                Finding(
                    .noVote, .warning, "\(reporter.node) has no vote yet: \(reason).", on: [reporter.node],
                    effect:
                        """
                        The node does not count towards a quorum, so the cluster tolerates one failure fewer.
                        """,
                    next: "curl '\(reporter.url)/readyz?verbose'")
            ]
        case .unacknowledged(let peer):
            return [
                Finding(
                    .nodeBehind, .warning,
                    "\(peer) has acknowledged no log entries to the current leader, so its lag is unknown.",
                    on: [peer], [Evidence("entries", JSONValue.null), Evidence("lag_ms", JSONValue.null)],
                    effect: "Stale reads on the node may return old data.",
                    next: "journalctl -u parley -n 20  # on \(reporter.node) and \(peer)")
            ]
        case .behind(let peer, let entries, let span):
            return [
                Finding(
                    .nodeBehind, .warning,
                    "\(peer) is \(entries) log \(plural(entries, "entry", "entries")) behind the leader"
                        + (span.map { ", a lag of \(formatDuration($0))" } ?? "") + ".", on: [peer],
                    since: span.map { reporter.ago($0) },
                    [Evidence("entries", entries), Evidence("lag_ms", span)],
                    effect:
                        """
                        Stale reads on the lagging node return old data, and the node can't become leader \
                        until it has caught up.
                        """,
                    next: "parley members --endpoints \(reporter.url)")
            ]
        }
    }
}
