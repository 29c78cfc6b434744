// Responses with node and cluster status.

import Clocks
public import HTTP
import JSON
import Primitives

extension HTTPAPI {
    /// Renders the response to a node-local request.
    public func render(
        local plan: LocalPlan, status: NodeStatus, context: ResponseContext
    ) -> HTTP.Response {
        let traits = plan.traits
        func json(_ write: (inout JSONWriter) -> Void) -> HTTP.Response {
            self.json(revision: context.revision, traits: traits, context: context) { json in
                json.beginObject()
                write(&json)
                json.endObject()
            }
        }
        if let redirect = render(location: status.participantLocation, of: plan, context: context) {
            return redirect
        }
        switch plan.view {
        case .backup:
            preconditionFailure("a backup response must be served from the backup file, not rendered here")
        case .verify:
            preconditionFailure(
                "the response to GET /verify must be rendered after the members' digests have been collected")
        case .top: preconditionFailure("the load is rendered from the scheduler's flows")
        case .doctor, .stopCheck, .namespaces, .clusterMetrics:
            preconditionFailure("the report is rendered after the peers have been queried")
        case .state: return json { writeState(status, to: &$0) }
        case .clock(let readQuery):
            return render(clock: readQuery, status.clock, traits: traits, context: context)
        case .gossip: return json { write(gossip: status.gossip, to: &$0) }
        case .detector: return json { write(detector: status.gossip, to: &$0) }
        case .cluster: return json { writeCluster(status, to: &$0) }
        case .members:
            return json { json in
                json.field("revision", status.revision)
                write(status.members, named: "items", to: &json)
            }
        case .member(let name):
            guard let member = status.members.first(where: { $0.name == name }) else {
                return problem(
                    .memberNotFound, detail: "there is no member '\(readable(name.utf8))'", traits: traits,
                    context: context)
            }
            return json { writeFields(of: member, to: &$0) }
        case .leader(let onlyHere):
            return render(leaderOf: status, onlyHere: onlyHere, traits: traits, context: context)
        case .raft: return json { writeRaft(status, to: &$0) }
        case .raftLog: return json { writeLog(status, to: &$0) }
        case .transitions(let limit, _): return json { writeTransitions(status, limit: limit, to: &$0) }
        case .probe(let query): return render(query, status: status, traits: traits, context: context)
        case .health(let full): return render(health: status, full: full, traits: traits, context: context)
        case .metricsHistory: return json { status.metricsHistory.write(to: &$0) }
        case .metrics(let openMetrics):
            return render(metrics: status.metrics, openMetrics: openMetrics, traits: traits, context: context)
        case .inbox, .acknowledge: preconditionFailure("an inbox is rendered from its messages")
        }
    }

    private func render(
        leaderOf status: NodeStatus, onlyHere: Bool, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        guard let leader = status.leader else {
            return problem(.noLeader, traits: traits, context: context)
        }
        guard !onlyHere || status.role == .leader else {
            let detail = "this node is not the leader; \(leader.name) is"
            return problem(.noLeader, detail: detail, traits: traits, context: context)
        }
        if traits.flags.contains(.wantsText) {
            return text(leader.url + "\n", traits: traits, context: context)
        }
        return json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.field("name", leader.name)
            json.field("url", leader.url)
            json.field("term", status.term)
            if let since = status.leaderSince { json.field("since", since.rfc3339) }
            json.endObject()
        }
    }

    private func writeState(_ status: NodeStatus, to json: inout JSONWriter) {
        json.field("participant", "node:\(settings.nodeName)")
        json.field("role", status.role.rawValue)
        json.field("term", status.term)
        json.field("leader", status.leader?.name)
        json.field("revision", status.revision)
        if let clock = status.clock {
            json.name("clocks")
            json.beginObject()
            writeFields(of: clock, to: &json)
            json.endObject()
        }
        if let faults = status.faults { write(faults: faults, to: &json) }
        json.name("inbox")
        json.beginObject()
        json.field("depth", status.inboxDepth)
        json.endObject()
        json.name("links")
        json.beginObject()
        for link in status.links {
            json.name(link.name)
            write(link, to: &json)
        }
        json.endObject()
        json.name("raft")
        json.beginObject()
        writeIndexes(status, to: &json)
        json.endObject()
        json.name("store")
        json.beginObject()
        writeStore(status, to: &json)
        json.endObject()
        json.field("uptime_ms", status.uptime.milliseconds)
    }

    private func write(_ link: NodeStatus.Peer, to json: inout JSONWriter) {
        json.beginObject()
        json.field("state", link.state)
        json.field("rtt_ms", link.roundTrip)
        json.field("sent", link.sent)
        json.field("received", link.received)
        json.field("failed", link.failed)
        json.field("dropped", link.dropped)
        json.field("queued", link.queued)
        if let stats = link.datagramStats { write(stats, to: &json) }
        json.endObject()
    }

    private func writeIndexes(_ status: NodeStatus, to json: inout JSONWriter) {
        json.field("commit_index", status.commitIndex)
        json.field("applied_index", status.appliedIndex)
        json.field("first_index", status.firstIndex)
        json.field("last_index", status.lastIndex)
        json.field("durable_index", status.durableIndex)
        json.field("checkpoint_index", status.checkpointIndex)
    }

    private func writeStore(_ status: NodeStatus, to json: inout JSONWriter) {
        json.field("keys", status.keyCount)
        json.field("bytes", status.logicalBytes)
        json.field("log_bytes", status.logBytes)
        json.field("compact_revision", status.compactRevision)
        json.field("lag_ms", status.lag.milliseconds)
        json.field("short_of_space", status.isLowOnDiskSpace)
    }

    private func writeCluster(_ status: NodeStatus, to json: inout JSONWriter) {
        json.field("name", settings.clusterName)
        json.field("id", status.clusterID.description)
        if let history = status.historyID { json.field("history", history.description) }
        json.field("level", Int(status.level.rawValue))
        if !status.membersBlockingUpgrade.isEmpty {
            json.name("level_waits_for")
            json.beginArray()
            for name in status.membersBlockingUpgrade { json.string(name) }
            json.endArray()
        }
        json.field("term", status.term)
        json.field("leader", status.leader?.name)
        json.field("revision", status.revision)
        json.field("commit_index", status.commitIndex)
        json.field("quorum", status.quorum)
        json.field("health", status.clusterHealth.rawValue)
        if let failure = status.quorumFailure { json.field("quorum_failure", failure) }
        if let reason = status.outOfServiceReason { json.field("out_of_service", reason) }
        json.field("fault_tolerance", status.faultTolerance)
        write(status.members, named: "members", to: &json)
    }

    private func write(_ members: [NodeStatus.Member], named name: String, to json: inout JSONWriter) {
        json.name(name)
        json.beginArray()
        for member in members {
            json.beginObject()
            writeFields(of: member, to: &json)
            json.endObject()
        }
        json.endArray()
    }

    private func writeFields(of member: NodeStatus.Member, to json: inout JSONWriter) {
        json.field("name", member.name)
        json.field("id", member.id.description)
        json.field("role", member.role.rawValue)
        if let wanted = member.targetRole { json.field("wanted", wanted) }
        json.field("state", member.state.rawValue)
        json.field("url", member.url)
        json.field("peer_url", member.peerURL)
        if let url = member.etcdURL { json.field("etcd_url", url) }
        json.field("match_index", member.matchIndex)
        json.field("next_index", member.nextIndex)
        json.field("lag_entries", member.lagEntries)
        json.field("lag_ms", member.lag)
        json.field("rtt_ms", member.roundTrip)
        json.field("last_contact_ms", member.lastContact)
        json.field("version", member.version)
        json.field("alive", member.alive.rawValue)
        json.field("health", member.health.rawValue)
    }

    private func writeRaft(_ status: NodeStatus, to json: inout JSONWriter) {
        json.field("id", status.id.description)
        json.field("role", status.role.rawValue)
        json.field("term", status.term)
        json.field("voted_for", status.votedFor)
        json.field("leader", status.leader?.name)
        json.field("leader_since", status.leaderSince?.rfc3339)
        writeIndexes(status, to: &json)
        json.field("heartbeat_ms", status.heartbeatInterval.milliseconds)
        json.name("election_timeout_ms")
        json.beginObject()
        json.field("min", status.minElectionTimeout.milliseconds)
        json.field("max", status.maxElectionTimeout.milliseconds)
        json.endObject()
        json.field("deadline_in_ms", status.deadlineIn)
        json.field("transferring_to", status.transferTarget)
        json.name("configuration")
        json.beginObject()
        json.field("voters", status.voters)
        json.field("outgoing", status.outgoingVoters)
        json.field("learners", status.learners)
        json.endObject()
        json.name("progress")
        json.beginArray()
        for member in status.members where member.matchIndex != nil {
            json.beginObject()
            json.field("name", member.name)
            json.field("match_index", member.matchIndex)
            json.field("next_index", member.nextIndex)
            json.field("last_contact_ms", member.lastContact)
            json.endObject()
        }
        json.endArray()
    }

    private func writeLog(_ status: NodeStatus, to json: inout JSONWriter) {
        json.field("first_index", status.firstIndex)
        json.field("last_index", status.lastIndex)
        json.name("items")
        json.beginArray()
        for entry in status.logEntries {
            json.beginObject()
            json.field("index", entry.index)
            json.field("term", entry.term)
            json.field("kind", entry.kind)
            json.field("size", entry.size)
            json.field("summary", entry.summary)
            json.field("request_id", entry.requestID?.description)
            json.endObject()
        }
        json.endArray()
        if let last = status.logEntries.last, last.index < status.lastIndex {
            json.field("next_index", last.index.next)
        }
    }

    private func writeTransitions(_ status: NodeStatus, limit: Int, to json: inout JSONWriter) {
        json.name("items")
        json.beginArray()
        for transition in status.transitions.suffix(limit) {
            json.beginObject()
            json.field("number", transition.id.number)
            json.field("time", transition.time.rfc3339)
            json.field("from", transition.from)
            json.field("to", transition.to)
            json.field("reason", transition.reason)
            transition.writeDetails(to: &json)
            json.endObject()
        }
        json.endArray()
    }
}

extension NodeStatus {
    /// The cluster's overall health, as this node sees it.
    enum ClusterHealth: String { case ok, degraded, noQuorum = "no_quorum" }

    /// The number of voters in a majority.
    var quorum: Int { voters.count / 2 + 1 }

    /// The number of voters that this node considers alive.
    public var liveVoterCount: Int {
        members.count { $0.alive == .alive && voters.contains($0.name) }
    }

    /// The number of additional voters that can fail while an up-to-date majority remains.
    public var faultTolerance: Int {
        max(0, members.count { $0.health == .ok && voters.contains($0.name) } - quorum)
    }

    /// Why this node is out of service; nil if it is in service.
    var outOfServiceReason: String? { checks.first { $0.name == "service" && !$0.isPassing }?.reason }

    var clusterHealth: ClusterHealth {
        if leader == nil || quorumFailure != nil || liveVoterCount < quorum { return .noQuorum }
        return members.allSatisfy { $0.health == .ok } ? .ok : .degraded
    }
}

extension JSONWriter {
    mutating func field(_ name: String, _ text: String?) {
        self.name(name)
        if let text { string(text) } else { null() }
    }

    mutating func field(_ name: String, _ number: UInt64?) {
        self.name(name)
        if let number { self.number(number) } else { null() }
    }

    mutating func field(_ name: String, _ index: LogIndex?) { field(name, index?.rawValue) }

    /// Writes a duration in fractional milliseconds.
    mutating func field(_ name: String, _ duration: Instant.TimeAmount?) {
        self.name(name)
        guard let duration else { return null() }
        number(Double(duration.microseconds) / 1000)
    }

    mutating func field(_ name: String, _ texts: [String]) {
        self.name(name)
        beginArray()
        for text in texts { string(text) }
        endArray()
    }
}
