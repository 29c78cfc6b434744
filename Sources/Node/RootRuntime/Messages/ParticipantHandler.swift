import API
import Clocks
import Links
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Serves requests for a participant (a named client) hosted on this node: its inbox, its published state,
/// and atomic steps that consume, publish and send together.
final class ParticipantHandler: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let waiters: Waiters
    private let inboxes: Inboxes
    private let datagrams: DatagramTransport
    private let tracer: RequestTracer
    private let clocks: ClockService
    private let responder: Responder
    private let permissions: PermissionChecker
    private let longPolls: LongPollManager
    private let streamer: StreamManager
    private let directory: ParticipantDirectory
    private let receiver: MessageReceiver
    private let inboxReader: InboxReader
    private let messageSender: MessageSender
    private let nodeStatus: () -> NodeStatus

    init(
        services: RequestServices, replica: HostedReplica, directory: ParticipantDirectory,
        receiver: MessageReceiver, inboxReader: InboxReader, messageSender: MessageSender,
        nodeStatus: @escaping () -> NodeStatus
    ) {
        environment = services.environment
        core = services.core
        waiters = services.waiters
        inboxes = services.inboxes
        datagrams = services.datagrams
        tracer = services.tracer
        clocks = services.clocks
        responder = services.responder
        permissions = services.permissions
        longPolls = replica.longPolls
        streamer = replica.streamer
        self.directory = directory
        self.receiver = receiver
        self.inboxReader = inboxReader
        self.messageSender = messageSender
        self.nodeStatus = nodeStatus
    }

    /// Handles a request for the inbox or state of a local participant. Returns false if it was rejected or
    /// gets its response later.
    func serve(
        _ plan: LocalPlan, _ status: inout NodeStatus, on handle: RequestHandle
    ) -> Bool {
        switch plan.view {
        case .inbox(let query):
            if let stream = query.stream {
                self.stream(query, stream, plan.traits, on: handle)
                return false
            }
            inboxReader.fill(&status, query)
        case .acknowledge(let name, let id, let andAllBefore):
            if inboxReader.acknowledge(
                logged: id, of: name, andAllBefore: andAllBefore, for: plan, on: handle)
            {
                return false
            }
            status.acknowledgedCount = inboxReader.acknowledge(id, of: name, andAllBefore: andAllBefore)
            status.inboxDepth = inboxReader.depth(of: directory.inboxName(name))
        case .publishState(let name, let json):
            guard publishState(json, of: name) else {
                responder.reject(handle, .quotaExceeded, plan.traits)
                return false
            }
            status.participantState = inboxes.state(of: name)
        case .step(let step):
            do throws(StepError) {
                status.step = .success(try perform(step, on: handle))
            } catch {
                status.step = .failure(error)
            }
            status.inboxDepth = inboxReader.depth(of: directory.inboxName(step.participant))
        case .participantState(let name, nil): status.participantState = inboxes.state(of: name)
        case .participantState(let name, let time?):
            do throws(PastStateError) {
                status.participantState = try state(of: name, at: time)
            } catch {
                status.pastGap = error
            }
        default: break
        }
        return true
    }

    /// Performs a local participant's atomic step: consuming messages, publishing a state and sending
    /// messages. All preconditions are checked before anything changes.
    private func perform(
        _ step: ParticipantStep, on handle: RequestHandle
    ) throws(StepError) -> StepOutcome {
        let name = directory.inboxName(step.participant)
        let (taken, missing) = inboxes[name].find(step.consumedIDs)
        if let missing {
            let logged = core.keyspace.loggedMessages(in: name, limit: 1) { $0.id == missing }
            throw logged.isEmpty ? .noMessage(missing) : .logged(missing)
        }
        clocks.tick()
        var outcome = StepOutcome()
        (outcome.stamp, outcome.consumedCount) = (memberList.peerStamp(clocks.stamp), taken.count)
        let trace = tracer.trace(of: handle)
        try check(step, outcome.stamp, trace)
        // Ignoring errors is safe: `post` fails only for a message that must fit in one datagram, and a step
        // sends only reliable messages, which have no such limit.
        outcome.sent = step.messages.compactMap {
            try? messageSender.post($0, by: permissions.owner(on: handle), trace, outcome.stamp).id
        }
        if let state = step.state {
            _ = inboxes.publish(ParticipantState(json: state, time: wall, stamp: outcome.stamp), of: name)
        }
        if !taken.isEmpty { receiver.settle(inboxes.modify(name) { $0.remove(taken) }, in: name, .removing) }
        waiters.needsRecheck = true
        return outcome
    }

    /// Checks that all recipients are known, and that the links and inboxes have capacity for the whole step.
    private func check(_ step: ParticipantStep, _ stamp: Stamp, _ trace: TraceContext?) throws(StepError) {
        var local: [InboxMessage] = []
        var lengths: [NodeID: [Int]] = [:]
        for message in step.messages {
            for name in message.names {
                guard let home = directory.home(of: name) else { throw .noRecipient(name) }
                let inboxMessage = InboxMessage(
                    sender: message.from, recipient: directory.inboxName(name), channel: message.channel,
                    id: .none, body: message.body, trace: trace)
                guard home != memberList.localID else {
                    local.append(inboxMessage)
                    continue
                }
                let stampedMessage = StampedMessage(
                    inboxMessage, stamp, after: datagrams.links.snapshots.tags)
                lengths[home, default: []].append(stampedMessage.encoded().count)
                guard datagrams.links.hasCapacity(for: lengths[home, default: []], to: home) else {
                    throw .full(name)
                }
            }
        }
        if let full = inboxes.firstFull(for: local) { throw .full(full) }
        let count = local.reduce(step.state?.count ?? 0) { $0 + Inbox.byteCount(of: $1) }
        guard inboxes.hasCapacity(for: count) else { throw .memoryLimitReached }
    }

    /// Returns a participant's state at a hybrid clock time. This node's clock is first advanced past that
    /// time, so that no later state can get an earlier timestamp. Reads of all participants at one time are
    /// therefore consistent.
    private func state(of name: String, at time: HybridTime) throws(PastStateError) -> ParticipantState? {
        do throws(ClockError) {
            try clocks.observe(Stamp(hybrid: time))
        } catch {
            throw .ahead(error)
        }
        if let state = inboxes.state(of: name, at: time) { return state }
        if let first = inboxes.firstState(of: name)?.stamp.hybrid { throw .evicted(since: first) }
        let start = HybridTime(
            WallTime(milliseconds: wall.milliseconds - (now - environment.startedAt).milliseconds))
        guard time >= start else { throw .evicted(since: start) }
        return nil
    }

    /// Publishes a participant's new state. Returns false if it does not fit.
    private func publishState(_ json: [UInt8], of name: String) -> Bool {
        clocks.tick()
        return inboxes.publish(ParticipantState(json: json, time: wall, stamp: clocks.stamp), of: name)
    }

    /// Completes the removal of inbox messages from the replicated state. `code` is the error if the removal
    /// failed.
    func finishRemoval(_ removal: PendingRequest.MessageRemoval, count: Int, _ code: ProblemCode?) {
        inboxes.endRemoval(removal.numbers, from: removal.inbox)
        if code != nil { inboxes.markChanged(removal.inbox) }
        guard let (handle, plan) = removal.client else { return }
        if let code { return responder.reject(handle, code, plan.traits) }
        var status = nodeStatus()
        status.participantLocation = .local
        status.acknowledgedCount = count
        status.inboxDepth = inboxReader.depth(of: removal.inbox)
        responder.send(
            handle, responder.api.render(local: plan, status: status, context: core.responseContext()))
    }

    /// Starts a stream of a local inbox.
    private func stream(
        _ query: InboxQuery, _ stream: InboxStream, _ traits: RequestTraits, on handle: RequestHandle
    ) {
        let source = InboxSource(
            query, stream.format, on: handle, reader: inboxReader, longPolls: longPolls, responder: responder)
        streamer.begin(
            source, responder.api.inboxStream(stream, traits: traits, context: core.responseContext()),
            limit: stream.maxItems,
            wait: stream.wait, traits, on: handle)
    }
}
