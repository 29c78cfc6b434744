import API
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// A reader's position in an inbox.
struct InboxCursor {
    /// The number of the last message read from the replicated state.
    var number: UInt64 = 0
    /// The sequence number of the last message read from this node's memory.
    var order: UInt64 = 0
}

/// Messages that are about to be delivered.
struct InboxBatch {
    var logged: [LoggedMessage] = []
    var inMemory: [Inbox.Message] = []
    /// The messages of both `logged` and `inMemory`, in their API representation.
    var items: [NodeStatus.InboxItem] = []
}

/// Reads and acknowledges the messages in a local inbox. "Logged" messages are stored in the replicated
/// state, so removing them requires a Raft write.
final class InboxReader: EnvironmentAccess {
    let environment: NodeEnvironment
    let core: ReplicaCore
    private let inboxes: Inboxes
    private let submitter: CommandSubmitter
    let directory: ParticipantDirectory
    private let snapshotRecorder: GlobalSnapshotRecorder
    private let receiver: MessageReceiver

    init(
        services: RequestServices, directory: ParticipantDirectory, snapshotRecorder: GlobalSnapshotRecorder,
        receiver: MessageReceiver
    ) {
        environment = services.environment
        core = services.core
        inboxes = services.inboxes
        submitter = services.submitter
        self.directory = directory
        self.snapshotRecorder = snapshotRecorder
        self.receiver = receiver
    }

    /// Whether an inbox request can be answered now: the inbox has messages, or is on another node.
    func isReady(for plan: LocalPlan) -> Bool {
        guard case .inbox(let query) = plan.view else { return true }
        let name = directory.inboxName(query.participant)
        return !inboxes[name].first(1, channel: query.channel).isEmpty
            || !loggedMessages(in: name, query, limit: 1).isEmpty
            || directory.home(of: query.participant) != memberList.localID
    }

    func fill(_ status: inout NodeStatus, _ query: InboxQuery) {
        let name = directory.inboxName(query.participant)
        let next = next(in: name, query, limit: query.max)
        status.inboxItems = next.items
        if query.consumes { remove(next, from: name) }
        status.inboxDepth = depth(of: name)
    }

    /// Returns the next matching messages of an inbox: first those stored in the replicated state, then those
    /// in memory.
    func next(
        in name: String, _ query: InboxQuery, after last: InboxCursor = InboxCursor(), limit: Int
    ) -> InboxBatch {
        snapshotRecorder.recordLogged(in: name)
        var next = InboxBatch()
        next.logged = loggedMessages(in: name, query, after: last.number, limit: limit)
        for message in next.logged {
            receiver.observeSender(LoggedContext(message.context), sentAt: message.sentAt)
        }
        next.inMemory = inboxes[name].first(
            limit - next.logged.count, channel: query.channel, after: last.order)
        next.items = next.logged.map { .init(StampedMessage($0, to: name), at: $0.sentAt, order: $0.number) }
        next.items += next.inMemory.map { message in
            var item = NodeStatus.InboxItem(
                StampedMessage(message.content, message.stamp), at: message.arrived)
            item.isDuplicate = message.isDuplicate
            return item
        }
        let ids = next.logged.map(\.id) + next.inMemory.map(\.content.id)
        for (index, count) in inboxes.recordAttempts(ids, of: name, consumes: query.consumes).enumerated() {
            next.items[index].attempt = count
        }
        return next
    }

    /// Consumes the messages that were delivered.
    func remove(_ visible: InboxBatch, from name: String) {
        if !visible.inMemory.isEmpty {
            receiver.settle(inboxes.modify(name) { $0.remove(visible.inMemory) }, in: name, .removing)
        }
        if !visible.logged.isEmpty { removeLogged(visible.logged.map(\.number), from: name, for: nil) }
    }

    /// Returns the number of messages in an inbox.
    func depth(of name: String) -> Int {
        inboxes[name].messages.count + core.keyspace.loggedCount(in: name)
            - inboxes.pendingRemovals(from: name).count
    }

    /// Removes the message `id` from an inbox, and with `andAllBefore` all earlier ones too. Returns how many
    /// were removed.
    func acknowledge(_ id: String, of participant: String, andAllBefore: Bool) -> Int {
        let name = directory.inboxName(participant)
        guard let order = inboxes[name].order(of: id) else { return 0 }
        let taken = inboxes.modify(name) { $0.remove(upTo: order, alone: !andAllBefore) }
        receiver.settle(taken, in: name, .removing)
        return taken.count
    }

    /// Returns an inbox's first matching messages from the replicated state, excluding those that are being
    /// removed.
    private func loggedMessages(
        in name: String, _ query: InboxQuery, after last: UInt64 = 0, limit: Int
    ) -> [LoggedMessage] {
        let removal = inboxes.pendingRemovals(from: name)
        guard core.keyspace.loggedCount(in: name) > removal.count else { return [] }
        return core.keyspace.loggedMessages(in: name, after: last, limit: limit) { message in
            !removal.contains(message.number) && (query.channel ?? message.channel) == message.channel
        }
    }

    /// Proposes removing inbox messages from the replicated state. The messages are hidden meanwhile, and
    /// reappear if the removal fails.
    private func removeLogged(
        _ numbers: [UInt64], from name: String, for client: (handle: RequestHandle, plan: LocalPlan)?
    ) {
        inboxes.beginRemoval(numbers, from: name)
        let token = core.pending.insert(
            .removingMessages(.init(inbox: name, numbers: numbers, client: client)))
        submitter.submit(
            .act(AcknowledgeInbox(inbox: name, numbers)), token: token,
            id: core.nextRequestID(), deadline: now + (client?.plan.freshness.timeout ?? .seconds(5)),
            on: client?.handle)
    }

    /// Proposes removing the message `id` (with `andAllBefore`, all earlier ones too) from the replicated
    /// state, and responds once that is applied. Returns false if there is no such message.
    func acknowledge(
        logged id: String, of participant: String, andAllBefore: Bool, for plan: LocalPlan,
        on handle: RequestHandle
    ) -> Bool {
        let name = directory.inboxName(participant)
        var numbers: [UInt64] = []
        var isFound = false
        _ = core.keyspace.loggedMessages(in: name, limit: 1) { message in
            isFound = message.id.description == id
            if isFound || andAllBefore { numbers.append(message.number) }
            return isFound
        }
        guard isFound else { return false }
        removeLogged(numbers, from: name, for: (handle, plan))
        return true
    }
}
