import Primitives

// Every leader has all committed entries, unless more disks have lost data than the group tolerates. A node
// that sees proof of that keeps its log, which may be the only copy, and ignores leaders from then on.

extension Raft {
    /// Whether a message of the current term's leader must be ignored, because that leader lacks an entry
    /// that this node knows to be committed.
    mutating func isContradicted(by body: Message.Body) -> Bool {
        let conflict: LogIndex?
        switch body {
        case .append(let append):
            // By the log matching property, the last entry that can be compared stands for those before it.
            var position: LogPosition = append.previous
            if position.index < commit, !append.entries.isEmpty {
                let count: Int = min(append.entries.count, Int(commit - position.index))
                let entry: Entry = append.entries[count - 1]
                position = LogPosition(index: entry.index, term: entry.term)
            }
            let isOtherLeader: Bool = fingerprint?.differs(from: append) == true
            conflict = isOtherLeader ? fingerprint?.position.index : self.conflict(with: position)
        case .installSnapshot(let reference): conflict = self.conflict(with: reference.position)
        // A leader serves reads only once its commit index is in its own term.
        case .readIndexResponse(_, let index?) where index > .zero:
            conflict = self.conflict(with: LogPosition(index: index, term: term))
        case .heartbeat: conflict = nil
        default: return false
        }
        // An abstaining node may have forgotten that this leader was replaced.
        if let conflict, !abstains, contradictedAt == nil { contradictedAt = conflict }
        return conflict != nil || contradictedAt != nil
    }

    /// Returns a committed index at which a log that contains `position` differs from this one, if any.
    private func conflict(with position: LogPosition) -> LogIndex? {
        guard position.index <= commit else {
            return log.term(at: commit).map { position.term < $0 } == true ? commit : nil
        }
        let differs: Bool =
            log.term(at: position.index).map { $0 != position.term } ?? (position.term > log.base.term)
        return differs ? position.index : nil
    }
}
