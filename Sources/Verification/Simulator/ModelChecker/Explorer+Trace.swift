import Consensus
import Primitives

extension ModelChecker.Explorer {
    /// Returns the violation with its trace, or nil if there is none.
    mutating func describeViolation() -> ModelChecker.Violation? {
        guard let violation else { return nil }
        var actions = prelude + steps(to: violation.state)
        if let action = violation.action { actions.append(action) }
        return ModelChecker.Violation(
            invariant: violation.breach.invariant, text: violation.breach.text,
            depth: actions.count - prelude.count, trace: trace(actions))
    }

    /// Describes each step and the resulting state of the node that it changed.
    mutating func trace(_ actions: [ModelChecker.Action]) -> [String] {
        var lines: [String] = []
        var states: [UInt32] = []
        for node in 1...UInt64(bounds.nodes) {
            states.append(UInt32(number(of: ModelChecker.Member(founding: NodeID(node), bounds))))
        }
        for (index, action) in actions.enumerated() {
            let old = states[action.node]
            if action.isNetworkAction {
                lines.append("\(index + 1). \(describeAction(for: action))")
                continue
            }
            let outcome = outcome(old, action)
            lines.append("\(index + 1). \(describeAction(for: action))")
            if outcome.member != old {
                lines.append("      \(describe(members[Int(outcome.member)]))")
            }
            let first = Int(outcome.firstSend)
            for send in outcomes.sends[first..<first + Int(outcome.sendCount)] {
                lines.append("      sends \(messages[send.message].traceText)")
            }
            if outcome.responses >= 0 {
                for response in outcomes.responses[Int(outcome.responses)] {
                    let text = response.index.map { "is answered with index \($0)" } ?? "fails"
                    lines.append("      read \(response.token) \(text)")
                }
            }
            states[action.node] = outcome.member
        }
        return lines
    }

    func describeAction(for action: ModelChecker.Action) -> String {
        let node = "node \(action.node + 1)"
        let variant = action.variant
        var text: String
        switch action.kind {
        case .deliver:
            text = "\(node) receives \(messages[Int(action.operand)].traceText)"
            if variant.contains(.late) { text += ", after losing contact with its leader" }
            if variant.contains(.duplicated) { text += "; a copy stays in flight" }
        case .timeout: text = "\(node) has a timeout"
        case .propose: text = "\(node) is asked to append a command"
        case .read: text = "\(node) receives client read \(action.operand)"
        case .transfer: text = "\(node) is asked to transfer leadership to node \(action.operand + 1)"
        case .persisted: text = "\(node)'s disk completes the oldest write"
        case .crash: text = "\(node) crashes and restarts"
        case .checkpoint: text = "\(node) compacts its log into a checkpoint at its commit index"
        case .fetched: text = "\(node) has fetched a checkpoint"
        case .delay: text = "\(messages[Int(action.operand)].traceText) is delayed"
        case .shorten: text = "\(messages[Int(action.operand)].traceText) loses its last entry"
        case .isolate: text = "\(node) goes to the other side of a partition"
        case .rejoin: text = "\(node) returns from the other side of the partition"
        case .unreachable: text = "\(node) can't reach node \(action.operand + 1)"
        }
        if variant.contains(.slow) { text += "; the resulting disk write is slow" }
        if variant.contains(.open) { text += "; the node handles its next event before flushing its output" }
        return text
    }

    private func describe(_ member: ModelChecker.Member) -> String {
        let raft = member.raft
        let summary = ModelChecker.Summary(member)
        let disk = member.disk.hardState
        var text =
            "node \(raft.id): \(raft.role), term \(raft.term), vote \(raft.vote?.description ?? "none")"
        text += ", log \(summary.logText), commit \(raft.commit)"
        if !member.pending.isEmpty {
            text += "; on disk: term \(disk.term), vote \(disk.vote?.description ?? "none"), log to"
            text += " \(member.disk.log.lastIndex), \(member.pending.count) writes pending"
        }
        return text
    }
}

extension Message {
    /// A short description, such as `append 1→2 t1: after 0@0, 1@1, commit 0`.
    fileprivate var traceText: String {
        let route = "\(from)→\(to) t\(term)"
        switch body {
        case .append(let append):
            let entries = append.entries.map { "\($0.index)@\($0.term)" + ($0.kind == .command ? "c" : "") }
            let list = (["after \(append.previous)"] + entries).joined(separator: ", ")
            return "append \(route): \(list), commit \(append.commit)"
        case .appendResponse(let response):
            switch response.outcome {
            case .matched(let index): return "append response \(route): matches up to \(index)"
            case .rejected(let hint, let last):
                return
                    "append response \(route): no match at \(response.previous), retry hint \(hint), "
                    + "log ends at \(last)"
            }
        case .heartbeat(let heartbeat):
            return "heartbeat \(route): commit \(heartbeat.commit), round \(heartbeat.round)"
        case .heartbeatResponse(let round): return "heartbeat response \(route): round \(round)"
        case .voteRequest(let request):
            let kind = request.isPreVote ? "pre-vote" : request.isTransfer ? "transfer vote" : "vote"
            return "\(kind) request \(route): log ends at \(request.last)"
        case .voteResponse(let response):
            return "\(response.isPreVote ? "pre-vote" : "vote") \(route): \(response.granted ? "yes" : "no")"
        case .installSnapshot(let reference): return "install snapshot \(route): \(reference.position)"
        case .timeoutNow: return "timeout now \(route)"
        case .readIndexRequest(let token): return "read index request \(route): read \(token)"
        case .readIndexResponse(let token, let index):
            return "read index response \(route): read \(token), index \(index?.description ?? "none")"
        }
    }
}
