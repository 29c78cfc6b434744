import Consensus
import Primitives

// Log invariants (thesis 3.5, 3.6).

extension ModelChecker.Invariants {
    static let logShape = StepInvariant(
        name: "log shape",
        summary:
            "The log has no gaps, its terms never decrease or exceed the node's term, and the Raft "
            + "core tracks exactly the entries that the node stores."
    ) { turn in
        let (raft, tape) = (turn.member.raft, turn.member.written)
        // Skip the check until the node flushes its output, because the new entries have not reached its
        // storage yet.
        if turn.member.isMidTurn { return nil }
        if raft.lastIndex != tape.lastIndex || raft.firstIndex != tape.base.index.next {
            return
                """
                the Raft core has state \(raft), but the node stores entries \(tape.base.index.next) to \
                \(tape.lastIndex)
                """
        }
        var last = tape.base
        for entry in tape.entries {
            guard entry.index == last.index.next, entry.term >= last.term, entry.term <= raft.term else {
                return
                    """
                    entry \(entry.index)@\(entry.term) has an invalid index or term after entry \(last); \
                    Raft state: \(raft)
                    """
            }
            guard raft.term(at: entry.index) == entry.term else {
                return
                    """
                    the node stores entry \(entry.index)@\(entry.term), but the Raft core does not have that \
                    term there; Raft state: \(raft)
                    """
            }
            last = LogPosition(index: entry.index, term: entry.term)
        }
        return nil
    }

    static let leaderAppendsOnly = StepInvariant(
        name: "leader append-only",
        summary: "As long as a node leads, its log only grows at the end."
    ) { turn in
        let (before, after) = (turn.before.raft, turn.member.raft)
        guard before.role == .leader, after.role == .leader, before.term == after.term else { return nil }
        return rewritten(turn, upTo: before.lastIndex)
    }

    static let committedStays = StepInvariant(
        name: "committed stays",
        summary: "An entry that a node knows to be committed is never truncated or overwritten."
    ) { turn in
        let kept =
            turn.action.kind == .crash
            ? min(turn.before.raft.commit, turn.before.disk.log.lastIndex) : turn.before.raft.commit
        return rewritten(turn, upTo: kept)
    }

    /// Describes the first entry up to `last` that changed, if any.
    private static func rewritten(_ turn: ModelChecker.Turn, upTo last: LogIndex) -> String? {
        let (before, after) = (turn.before, turn.member)
        let source = turn.action.kind == .crash ? before.disk.log.terms : nil
        for raw in 1..<last.rawValue + 1 where LogIndex(raw) > after.raft.firstIndex.previous {
            let index = LogIndex(raw)
            let old = source?.term(at: index) ?? before.raft.term(at: index)
            guard let old, after.raft.term(at: index) != old else { continue }
            return
                """
                entry \(index)@\(old) was truncated or overwritten: the node went from \(before.raft) to \
                \(after.raft)
                """
        }
        return nil
    }

    static let logMatching = StateInvariant(
        name: "log matching",
        summary:
            "If two logs hold an entry with the same index and term, they have the same terms and "
            + "entry kinds up to that entry."
    ) { nodes, changed, _ in
        let one = nodes[changed]
        for index in nodes.indices where index != changed && !one.isMidTurn && !nodes[index].isMidTurn {
            let other = nodes[index]
            let first = max(one.base, other.base)
            var last = min(one.last, other.last)
            while last > first && one.log.term(at: last) != other.log.term(at: last) { last -= 1 }
            guard last > first, !one.log.agrees(with: other.log, after: first, upTo: last) else { continue }
            return
                "the logs of nodes \(changed + 1) and \(index + 1) have the same term at index "
                + "\(last), but are not identical up to that index: \(one.logText) and "
                + "\(other.logText)"
        }
        return nil
    }

    static let progressGrows = StepInvariant(
        name: "progress grows",
        summary:
            "While a node leads, each peer's match index never decreases and stays below its next "
            + "index."
    ) { turn in
        let (before, after) = (turn.before.raft, turn.member.raft)
        guard after.role == .leader else { return nil }
        let old = before.role == .leader && before.term == after.term ? before.peers : []
        for peer in after.peers {
            if peer.next <= peer.match { return "\(peer)" }
            if let was = old.first(where: { $0.id == peer.id }), was.match > peer.match {
                return "a peer's match index decreased: its progress went from \(was) to \(peer)"
            }
        }
        return nil
    }
}

extension ModelChecker.Summary {
    /// The log in the form `[2] 1 1c 2c`: the base index, then each entry's term, with `c` for a command.
    var logText: String {
        var text = "[\(base)]"
        for index in base + 1..<max(base, last) + 1 {
            text += " \(log.term(at: index))" + (log[index] >> 5 == 1 ? "c" : "")
        }
        return text
    }
}
