package import Primitives

/// The reachability of the members, as seen by the reporting node.
package struct MemberFigures: Judged {
    /// The result of a health query to a peer.
    package enum Answer: Sendable, Equatable {
        /// The peer returned its report.
        case told
        /// The peer runs a release that does not support the query.
        case tooOld
        /// A different node, or a node of another cluster, responded at the peer's URL.
        case stranger
        /// The peer's data comes from another bootstrap or restore.
        case foreignHistory
        /// The peer rejected the query.
        case refused(status: Int)
        /// The query could not be delivered, for the given reason.
        case unreachable(String)
        /// The query timed out.
        case none

        var isThere: Bool {
            switch self {
            case .told, .tooOld, .refused: true
            case .stranger, .foreignHistory, .unreachable, .none: false
            }
        }
    }

    /// A member of the cluster.
    package struct Peer: Sendable {
        /// The member's name and peer URL.
        package var name: String, url: String
        /// Whether the member counts towards a quorum: it is a voter, and has not lost any state that it
        /// acknowledged.
        package var hasVote: Bool
        package var answer: Answer
        /// Whether other nodes report that they can reach it.
        package var isHeardByOthers: Bool
        /// The time since its last message, or nil if none was ever received.
        package var silence: Instant.Span?
        /// How long no datagram has arrived from it even though it responds to queries.
        package var lostDatagrams: Instant.Span?
        /// Its version, if known.
        package var version: String?

        /// Creates a healthy voter.
        package init(name: String, url: String) {
            (self.name, self.url) = (name, url)
            (hasVote, answer, isHeardByOthers) = (true, .told, false)
        }

        /// A short silence may be transient, so it does not count.
        fileprivate var isGone: Bool {
            switch answer {
            case .told, .tooOld, .refused: false
            case .stranger, .foreignHistory, .unreachable: true
            case .none: silence.map { $0 >= .seconds(2) } ?? true
            }
        }
    }

    package var peers: [Peer] = []
    /// The number of voters, including this node if it is one, and whether this node counts towards a quorum.
    package var voters = 1, hasVote = true
    /// The leader known to this node, and how long there has been none.
    package var leader: String?, leaderless = Instant.Span.zero
    /// This node's version.
    package var version = ""

    /// Creates the stats of a single-node cluster.
    package init() {}

    private var quorum: Int { voters / 2 + 1 }
    private var counted: Int { peers.count { $0.hasVote && !$0.isGone } + (hasVote ? 1 : 0) }

    package func findings(by witness: Witness) -> [Finding] {
        majority(witness) + peers.compactMap { missing($0, witness) } + peers.compactMap { mute($0, witness) }
            + versions(witness)
    }

    /// Removes the findings that are only symptoms of a node being down.
    package func relevant(_ findings: [Finding]) -> [Finding] {
        let gone = Set(peers.filter(\.isGone).map(\.name))
        let effects: Set = [Finding.Code.nodeBehind, .linkCut, .linkSlow, .linkThin]
        return findings.filter { finding in
            !effects.contains { $0.rawValue == finding.code } || gone.isDisjoint(with: finding.nodes)
        }
    }

    /// Explanations of which peers' reports are missing, and why.
    package var unknown: [String] {
        peers.compactMap { peer in
            switch peer.answer {
            case .told: nil
            case .tooOld:
                "\(peer.name) could not be queried: it runs \(peer.version ?? "an earlier release")"
            case .stranger: "\(peer.name) could not be queried: a different node responds at \(peer.url)"
            case .foreignHistory: "\(peer.name) could not be queried: it has a different cluster history"
            case .refused(let status): "\(peer.name) could not be queried: it returned status \(status)"
            case .unreachable, .none: "\(peer.name) did not respond, so its own findings are missing"
            }
        }
    }

    private func majority(_ witness: Witness) -> [Finding] {
        let gone = peers.filter(\.isGone).map(\.name)
        let next = "parley status --endpoints \(witness.url)"
        guard counted >= quorum else {
            let others =
                (hasVote ? [] : [witness.node]) + peers.filter { !$0.hasVote && !$0.isGone }.map(\.name)
            let parts = [
                gone.isEmpty ? nil : "\(list(gone)) \(plural(gone.count, "does", "do")) not respond",
                others.isEmpty ? nil : "\(list(others)) \(plural(others.count, "has", "have")) no vote",
            ]
            return [
                Finding(
                    .noQuorum, .critical,
                    "\(witness.node) needs \(quorum) of \(voters) voters for a quorum, but only "
                        + "\(counted) \(plural(counted, "is", "are")) available: "
                        + "\(list(parts.compactMap { $0 })).",
                    on: gone + others,
                    since: leaderless == .zero ? nil : witness.ago(leaderless),
                    [Fact("there", counted), Fact("needed", quorum), Fact("voters", voters)],
                    effect: "This node can't accept writes, and serves reads only with consistency=stale.",
                    next: gone.isEmpty
                        ? next
                        : """
                        sudo systemctl start parley  # on \(list(gone)); if already running, check the \
                        network
                        """
                )
            ]
        }
        guard leader == nil, leaderless >= .seconds(5) else { return [] }
        return [
            Finding(
                .noLeader, .critical,
                "There has been no leader for \(words(leaderless)), although a quorum of nodes responds.",
                since: witness.ago(leaderless), [Fact("leaderless_ms", leaderless), Fact("there", counted)],
                effect: "Writes fail, and reads work only with consistency=stale.",
                next: "parley transitions --algorithm raft --endpoints \(witness.url)")
        ]
    }

    private var risk: String {
        let spare = counted - quorum
        if spare < 0 {
            return "With this and other nodes missing, the cluster has no quorum and can't accept writes."
        }
        return spare == 0
            ? "Writes continue, but will stop if one more node fails."
            : """
            Writes continue; the cluster can tolerate the loss of \(spare) more \
            \(plural(spare, "node", "nodes")).
            """
    }

    private func missing(_ peer: Peer, _ witness: Witness) -> Finding? {
        guard peer.isGone else { return nil }
        let since = peer.silence.map { witness.ago($0) }
        let facts = [Fact("url", peer.url), Fact("last_heard", since)]
        func found(
            _ code: Finding.Code, _ detail: String, _ more: [Fact] = [], effect: String? = nil, next: String
        ) -> Finding {
            Finding(
                code, .warning, detail, on: [peer.name], since: since, facts + more, effect: effect ?? risk,
                next: next)
        }
        if peer.answer == .foreignHistory {
            return Finding(
                .foreignHistory, .critical,
                "\(peer.name) and \(witness.node) have data from different bootstraps or restores, and "
                    + "exchange no messages. Stop the node with the wrong data, move its data directory "
                    + "aside, and start it again with the same command.",
                on: [peer.name], since: since, facts, effect: risk,
                next: "parley doctor --endpoints \(peer.url)")
        }
        if peer.answer == .stranger {
            return found(
                .wrongNode, "A different node responds at \(peer.url), the URL of \(peer.name).",
                next: "curl \(peer.url)/version  # and compare --cluster on both")
        }
        if peer.isHeardByOthers {
            return Finding(
                .linkCut, .warning, "\(witness.node) can't reach \(peer.name), although other nodes can.",
                on: [witness.node, peer.name], since: since, facts,
                effect: "If one of them is the leader, the other falls behind, which may cause elections.",
                next: "parley gossip detector --endpoints \(witness.url)  # then check the firewalls")
        }
        if case .unreachable(let reason) = peer.answer {
            return found(
                .nodeDown, "\(peer.name) is down, or unreachable at \(peer.url).",
                [Fact("reason", reason)], next: "journalctl -u parley -n 20  # on \(peer.name)")
        }
        return found(
            .nodeSilent, "\(peer.name) is not responding: it is paused or partitioned.",
            next: "ps -C parley -o pid,stat,etime  # on \(peer.name); T: stopped, D: waiting for disk I/O")
    }

    private func mute(_ peer: Peer, _ witness: Witness) -> Finding? {
        guard peer.answer.isThere, let span = peer.lostDatagrams, span >= .seconds(15) else { return nil }
        return Finding(
            .datagramsLost, .warning,
            "\(peer.name) responds to \(witness.node) over TCP, but no UDP datagrams get through.",
            on: [witness.node, peer.name], since: witness.ago(span), [Fact("url", peer.url)],
            effect: "Events, broadcasts and snapshots don't reach it, and its clock is not checked.",
            next: "ss -lun  # on \(peer.name): its port must also be open for UDP, including in firewalls")
    }

    private func versions(_ witness: Witness) -> [Finding] {
        var nodes: [String: [String]] = [version: [witness.node]]
        for peer in peers { if let version = peer.version { nodes[version, default: []].append(peer.name) } }
        guard nodes.count > 1 else { return [] }
        let sorted = nodes.sorted { $0.key < $1.key }
        let runs = sorted.map {
            "\(list($0.value.sorted())) \(plural($0.value.count, "runs", "run")) \($0.key)"
        }
        return [
            Finding(
                .versionsDiffer, .notice, "The nodes run different versions: \(list(runs)).",
                on: nodes.values.joined().sorted(),
                sorted.map { Fact($0.key, $0.value.sorted().joined(separator: ",")) },
                effect: "Features of the newer version are rejected until all nodes run it.",
                next: "parley members --endpoints \(witness.url)")
        ]
    }
}

/// A replica that can't vote yet or is lagging, as reported by itself or by the leader.
package enum StandingFigures: Judged {
    /// The node can't vote yet, for the given reason.
    case withoutVote(String)
    /// A peer's log is behind the leader's by `entries` entries, and by the given time if known.
    case behind(peer: String, entries: Int, Instant.Span?)

    package func findings(by witness: Witness) -> [Finding] {
        switch self {
        case .withoutVote(let reason):
            return [
                Finding(
                    .noVote, .warning, "\(witness.node) has no vote yet: \(reason).", on: [witness.node],
                    effect: "It does not count towards a quorum, so the cluster tolerates one failure fewer.",
                    next: "curl '\(witness.url)/readyz?verbose'")
            ]
        case .behind(let peer, let entries, let span):
            return [
                Finding(
                    .nodeBehind, .warning,
                    "\(peer) is \(entries) log \(plural(entries, "entry", "entries")) behind the leader"
                        + (span.map { ", a lag of \(words($0))" } ?? "") + ".", on: [peer],
                    since: span.map { witness.ago($0) },
                    [Fact("entries", entries), Fact("lag_ms", span)],
                    effect:
                        "Its stale reads return old data, and it can't become leader until it has caught up.",
                    next: "parley members --endpoints \(witness.url)")
            ]
        }
    }
}
