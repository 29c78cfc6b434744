package import Primitives

/// Who is there, as the node sees it that was asked.
package struct MemberFigures: Judged {
    /// What became of the question to another node how it is.
    package enum Answer: Sendable, Equatable {
        /// It told.
        case told
        /// It runs a release that can't tell.
        case tooOld
        /// Another node answered at its URL, or one of another cluster.
        case stranger
        /// Its data come from another bootstrap or restore.
        case foreignHistory
        /// It refused.
        case refused(status: Int)
        /// Nobody took the question, and why.
        case unreachable(String)
        /// Nothing came in time.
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
        /// Its name, and where the other nodes reach it.
        package var name: String, url: String
        /// Whether it counts for a majority: it is a voter, and holds everything that it has voted for.
        package var hasVote: Bool
        /// What became of the question.
        package var answer: Answer
        /// Whether others say that it is there.
        package var isHeardByOthers: Bool
        /// How long it has been silent; nil: it was never heard.
        package var silence: Instant.Span?
        /// For how long no datagram has come of it although it answers questions.
        package var lostDatagrams: Instant.Span?
        /// Its version, if that is known.
        package var version: String?

        /// A member that answered.
        package init(name: String, url: String) {
            (self.name, self.url) = (name, url)
            (hasVote, answer, isHeardByOthers) = (true, .told, false)
        }

        /// Silence may be chance if it is short.
        fileprivate var isGone: Bool {
            switch answer {
            case .told, .tooOld, .refused: false
            case .stranger, .foreignHistory, .unreachable: true
            case .none: silence.map { $0 >= .seconds(2) } ?? true
            }
        }
    }

    /// The others.
    package var peers: [Peer] = []
    /// How many voters there are, this node among them if it is one, and whether it counts for a majority.
    package var voters = 1, hasVote = true
    /// Who leads, and for how long nobody has, as far as this node knows.
    package var leader: String?, leaderless = Instant.Span.zero
    /// This node's version.
    package var version = ""

    /// A cluster of one node.
    package init() {}

    private var quorum: Int { voters / 2 + 1 }
    private var counted: Int { peers.count { $0.hasVote && !$0.isGone } + (hasVote ? 1 : 0) }

    package func findings(by witness: Witness) -> [Finding] {
        majority(witness) + peers.compactMap { missing($0, witness) } + peers.compactMap { mute($0, witness) }
            + versions(witness)
    }

    /// Findings without those that only follow from a node's absence.
    package func relevant(_ findings: [Finding]) -> [Finding] {
        let gone = Set(peers.filter(\.isGone).map(\.name))
        let effects: Set = [Finding.Code.nodeBehind, .linkCut, .linkSlow, .linkThin]
        return findings.filter { finding in
            !effects.contains { $0.rawValue == finding.code } || gone.isDisjoint(with: finding.nodes)
        }
    }

    /// What could not be learnt.
    package var unknown: [String] {
        peers.compactMap { peer in
            switch peer.answer {
            case .told: nil
            case .tooOld:
                "\(peer.name) could not be asked: it runs \(peer.version ?? "an earlier release")"
            case .stranger: "\(peer.name) could not be asked: another node answers at \(peer.url)"
            case .foreignHistory: "\(peer.name) could not be asked: it has another history"
            case .refused(let status): "\(peer.name) could not be asked: it answered \(status)"
            case .unreachable, .none: "\(peer.name) did not answer: what it knows of itself is missing"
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
                gone.isEmpty ? nil : "\(list(gone)) \(plural(gone.count, "does", "do")) not answer",
                others.isEmpty ? nil : "\(list(others)) \(plural(others.count, "has", "have")) no vote",
            ]
            return [
                Finding(
                    .noQuorum, .critical,
                    "Of \(voters) nodes \(quorum) have to answer \(witness.node), and \(counted) "
                        + "\(plural(counted, "does", "do")): \(list(parts.compactMap { $0 })).",
                    on: gone + others,
                    since: leaderless == .zero ? nil : witness.ago(leaderless),
                    [Fact("there", counted), Fact("needed", quorum), Fact("voters", voters)],
                    effect: "Nothing can be written here; reads are answered with consistency=stale alone.",
                    next: gone.isEmpty
                        ? next
                        : "sudo systemctl start parley  # on \(list(gone)); if they run, look at the network"
                )
            ]
        }
        guard leader == nil, leaderless >= .seconds(5) else { return [] }
        return [
            Finding(
                .noLeader, .critical, "Nobody has led for \(words(leaderless)), though enough nodes answer.",
                since: witness.ago(leaderless), [Fact("leaderless_ms", leaderless), Fact("there", counted)],
                effect: "Nothing can be written; reads are answered with consistency=stale alone.",
                next: "parley transitions --algorithm raft --endpoints \(witness.url)")
        ]
    }

    private var risk: String {
        let spare = counted - quorum
        if spare < 0 { return "Together with others that are missing, it keeps the cluster from writing." }
        return spare == 0
            ? "Writes go on, and stop if one more node fails."
            : "Writes go on; \(spare) more \(plural(spare, "node", "nodes")) may fail."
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
                "\(peer.name) and \(witness.node) have data of different bootstraps or restores, and "
                    + "exchange no messages. Stop the node with the wrong data, move its data directory "
                    + "aside, and start it again with the same command.",
                on: [peer.name], since: since, facts, effect: risk,
                next: "parley doctor --endpoints \(peer.url)")
        }
        if peer.answer == .stranger {
            return found(
                .wrongNode, "Another node answers at \(peer.url), where \(peer.name) should be.",
                next: "curl \(peer.url)/version  # and compare --cluster on both")
        }
        if peer.isHeardByOthers {
            return Finding(
                .linkCut, .warning, "\(witness.node) does not get through to \(peer.name), though others do.",
                on: [witness.node, peer.name], since: since, facts,
                effect: "If one of them leads, the other one falls behind, and elections may follow.",
                next: "parley gossip detector --endpoints \(witness.url)  # then look at firewalls")
        }
        if case .unreachable(let reason) = peer.answer {
            return found(
                .nodeDown, "\(peer.name) does not run, or can't be reached at \(peer.url).",
                [Fact("reason", reason)], next: "journalctl -u parley -n 20  # on \(peer.name)")
        }
        return found(
            .nodeSilent, "\(peer.name) says nothing: it stands still, or is cut off.",
            next: "ps -C parley -o pid,stat,etime  # on \(peer.name); T: stopped, D: waits for a disk")
    }

    private func mute(_ peer: Peer, _ witness: Witness) -> Finding? {
        guard peer.answer.isThere, let span = peer.lostDatagrams, span >= .seconds(15) else { return nil }
        return Finding(
            .datagramsLost, .warning,
            "\(peer.name) answers \(witness.node) over TCP, but no datagram comes through.",
            on: [witness.node, peer.name], since: witness.ago(span), [Fact("url", peer.url)],
            effect: "Events, broadcasts and snapshots don't reach it, and nobody compares its clock.",
            next: "ss -lun  # on \(peer.name): its port is needed over UDP, too, also in firewalls")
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
                effect: "What only the newer version can do is refused until all nodes run it.",
                next: "parley members --endpoints \(witness.url)")
        ]
    }
}

/// How a node stands in its cluster, as it or its leader knows it.
package enum StandingFigures: Judged {
    /// It has no vote yet, and why.
    case withoutVote(String)
    /// The copy of a peer is behind the leader's, by so many entries and for so long, if that is known.
    case behind(peer: String, entries: Int, Instant.Span?)

    package func findings(by witness: Witness) -> [Finding] {
        switch self {
        case .withoutVote(let reason):
            return [
                Finding(
                    .noVote, .warning, "\(witness.node) has no vote yet: \(reason).", on: [witness.node],
                    effect: "It does not count for a majority: one node less may fail.",
                    next: "curl '\(witness.url)/readyz?verbose'")
            ]
        case .behind(let peer, let entries, let span):
            return [
                Finding(
                    .nodeBehind, .warning,
                    "\(peer) lacks \(entries) \(plural(entries, "entry", "entries")) of the log"
                        + (span.map { ", the oldest for \(words($0))" } ?? "") + ".", on: [peer],
                    since: span.map { witness.ago($0) },
                    [Fact("entries", entries), Fact("lag_ms", span)],
                    effect: "Stale reads there are old, and it can't take over until it has caught up.",
                    next: "parley members --endpoints \(witness.url)")
            ]
        }
    }
}
