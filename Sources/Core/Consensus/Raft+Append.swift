import Primitives

// Appending to the log, on the leader and on followers (thesis 3.5).

extension Raft {
    /// Adds an entry of this term at the end of the leader's log.
    mutating func append(_ kind: Entry.Kind, payload: [UInt8]) {
        if isPlanted(.changesMembersBesideLog), kind == .configuration,
            let next = try? Configuration(decoding: payload)
        {
            append(.noop, payload: [])
            return configurations.append(IndexedConfiguration(index: log.lastIndex, configuration: next))
        }
        append(Entry(index: log.lastIndex.next, term: term, kind: kind, payload: payload))
    }

    /// Adds an entry at the end of the log.
    private mutating func append(_ entry: Entry) {
        log.append(term: entry.term)
        if fingerprint?.position.term != entry.term, entry.index == TermFingerprint.index(in: log) {
            fingerprint = TermFingerprint(entry)
        }
        sizes.append(entry.payload.count)
        // Thesis 4.1: "the cluster configuration […] takes effect on each server as soon as it is added to
        // that server's log".
        if entry.kind == .configuration, let configuration = try? Configuration(decoding: entry.payload) {
            configurations.append(IndexedConfiguration(index: entry.index, configuration: configuration))
        }
        durability.append(entry)
    }

    /// Removes the entries from `index` on.
    private mutating func truncate(from index: LogIndex) {
        precondition(
            index > commit,
            "entry \(index) is committed but conflicts with the leader's log; Raft state: \(self)")
        log.truncate(from: index)
        sizes.truncate(from: index)
        durability.truncate(from: index)
        if isPlanted(.keepsRemovedMembers) { return }
        // Thesis 4.1: "a server […] must be prepared to fall back to the previous configuration in its log".
        while let last = configurations.last, last.index >= index { configurations.removeLast() }
    }

    /// Thesis, figure 3.1: "If command received from client: append entry to local log".
    mutating func propose(_ proposals: [Proposal], into effects: inout [Effect]) {
        if let reason = rejection(of: proposals) {
            return effects.append(.proposalRejected(count: proposals.count, reason: reason))
        }
        effects.append(.proposed(first: log.lastIndex.next, count: proposals.count, term: term))
        var changesMembers = false
        for proposal in proposals {
            append(proposal.kind, payload: proposal.payload)
            if proposal.kind == .configuration { changesMembers = true }
        }
        if changesMembers { trackPeers(next: log.lastIndex.next) }
    }

    private func rejection(of proposals: [Proposal]) -> ProposalRejection? {
        guard let leadership else { return .notLeader }
        // Thesis 3.10: "The prior leader stops accepting new client requests."
        var isTransferring = leadership.transfer != nil
        if isPlanted(.proposesDuringTransfer) { isTransferring = false }
        if isTransferring { return .transferring }
        let uncommitted = Int(log.lastIndex - commit)
        if uncommitted > 0, !proposals.allSatisfy(\.isAdmitted) {
            let bytes = proposals.reduce(sizes.bytes(after: commit)) { $0 + $1.payload.count }
            guard uncommitted + proposals.count <= options.maxUncommittedEntries,
                bytes <= options.maxUncommittedBytes
            else { return .tooMuchUncommitted }
        }
        var changes = 0
        for proposal in proposals where proposal.kind == .configuration {
            changes += 1
            // Thesis 4.1, with the correction of 2015 (raft-dev, "bug in single-server membership changes"):
            // a change must wait until the previous change and an entry of this term are committed.
            var isFirst = changes == 1 && configurationIndex <= commit
            if isPlanted(.changesMembersInParallel) { isFirst = true }
            if isPlanted(.leavesJointAgain) { isFirst = true }
            var hasCommittedInTerm = commit >= leadership.termStart
            if isPlanted(.changesMembersEarly) { hasCommittedInTerm = true }
            guard isFirst, hasCommittedInTerm, let next = try? Configuration(decoding: proposal.payload),
                configuration.mayBeFollowed(by: next)
            else { return .configuration }
        }
        return nil
    }

    /// Handles an append from the leader.
    mutating func receiveAppend(
        _ append: Append, from sender: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        guard follow(sender, at: now, into: &effects) else { return }
        // Committed entries are in the leader's log too, so they need no comparison (and may have been
        // compacted).
        guard append.previous.index >= commit else {
            return acknowledge(upTo: commit, append.previous, to: sender, into: &effects)
        }
        // Thesis, figure 3.1: "Reply false if log doesn't contain an entry at prevLogIndex whose term matches
        // prevLogTerm".
        var hasPrevious = log.contains(append.previous)
        if isPlanted(.skipsPreviousTerm), append.previous.index <= log.lastIndex { hasPrevious = true }
        guard hasPrevious else {
            if isPlanted(.commitsBeyondMatch) { commit = max(commit, min(append.commit, log.lastIndex)) }
            let hint = log.lastPosition(notAfter: append.previous)
            let last = abstains || lostTail != nil ? AppendResponse.stateLost : log.lastIndex
            let response = AppendResponse(
                previous: append.previous, outcome: .rejected(hint: hint, last: last))
            return send(.appendResponse(response), to: sender, into: &effects)
        }
        for entry in append.entries {
            var isNew = entry.index > log.lastIndex || log.term(at: entry.index) != entry.term
            if isPlanted(.truncatesOnDuplicate) { isNew = true }
            guard isNew else { continue }
            // "If an existing entry conflicts with a new one (same index but different terms), delete the
            // existing entry and all that follow it". Delete nothing else: the message may be stale and the
            // log already longer.
            if entry.index <= log.lastIndex { truncate(from: entry.index) }
            // "Append any new entries not already in the log".
            self.append(entry)
        }
        let lastNew = append.previous.index + UInt64(append.entries.count)
        if lostTail != nil { regainTail(upTo: lastNew) }
        var isAbstaining = abstains
        if isPlanted(.acknowledgesWithoutVote) { isAbstaining = false }
        if isAbstaining {
            leaderMatchIndex = max(leaderMatchIndex, lastNew)
            return acknowledgeCommitted(append.commit, to: sender, into: &effects)
        }
        acknowledge(upTo: lastNew, append.previous, to: sender, into: &effects)
        // "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)".
        commit = max(commit, min(append.commit, lastNew))
        if isPlanted(.commitsBeyondLog) { commit = max(commit, append.commit) }
    }

    /// Acknowledges to the leader that the log matches up to `index`, once those entries are durable.
    mutating func acknowledge(
        upTo index: LogIndex, _ previous: LogPosition, to leader: NodeID, into effects: inout [Effect]
    ) {
        let body = Message.Body.appendResponse(
            AppendResponse(previous: previous, outcome: .matched(upTo: index)))
        if isPlanted(.acknowledgesTooEarly) { return send(body, to: leader, into: &effects) }
        if durability.index >= index {
            send(body, to: leader, into: &effects)
        } else {
            sendWhenDurable(body, to: leader)
        }
    }

    /// Handles a heartbeat. Responds immediately, because reads must not wait for the disk.
    mutating func receiveHeartbeat(
        _ heartbeat: Heartbeat, from sender: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        guard follow(sender, at: now, into: &effects) else { return }
        if abstains {
            if min(heartbeat.leaderCommit, leaderMatchIndex) > commit {
                acknowledgeCommitted(heartbeat.leaderCommit, to: sender, into: &effects)
            }
            // This node may have lost its disk and forgotten a newer leader, so it must not confirm this
            // leader for reads. Round 0 confirms nothing.
            return send(.heartbeatResponse(round: 0), to: sender, into: &effects)
        }
        if lostTail != nil, heartbeat.commit > max(commit, leaderMatchIndex) {
            withdrawAcknowledgements(to: sender, into: &effects)
        } else if heartbeat.commit <= log.lastIndex {
            // The commit index is safe to adopt, because the leader has capped it at this node's match index.
            commit = max(commit, heartbeat.commit)
        }
        send(.heartbeatResponse(round: heartbeat.round), to: sender, into: &effects)
    }
}
