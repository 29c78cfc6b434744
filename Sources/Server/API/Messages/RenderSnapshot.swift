// Rendering of global snapshots: all participants' states, and the messages in flight between them.

import JSON
public import Links
import Primitives

/// A global snapshot, as assembled by the node that received the request.
public struct GlobalSnapshot: Sendable {
    /// A participant or node and its published state.
    public struct Process: Sendable {
        /// The process's name, and the name of the node that hosts the process.
        public var name, home: String
        /// The last published state, if any.
        public var state: ParticipantState?

        package init(name: String, home: String, state: ParticipantState?) {
            self.name = name
            self.home = home
            self.state = state
        }
    }

    /// A message that was sent but not yet consumed.
    public struct Message: Sendable {
        /// The recipient participant or node.
        public var to: String
        /// Whether the message had reached the inbox.
        public var isInInbox: Bool
        /// The message. Its `time` is when it arrived in the inbox or, if it had not arrived, the time of the
        /// snapshot.
        public var item: NodeStatus.InboxItem

        package init(to: String, isInInbox: Bool, item: NodeStatus.InboxItem) {
            self.to = to
            self.isInInbox = isInInbox
            self.item = item
        }
    }

    /// A process that is missing from the snapshot.
    public struct MissingProcess: Sendable {
        /// The process's name, and the name of the node that hosts the process.
        public var name, home: String
        /// The reason why the process is missing from the snapshot.
        public var reason: GlobalSnapshotGap

        package init(name: String, home: String, reason: GlobalSnapshotGap) {
            self.name = name
            self.home = home
            self.reason = reason
        }
    }

    package var id: GlobalSnapshotID
    /// The included nodes and participants, and the messages between them.
    public var processes: [Process] = [], messages: [Message] = []
    /// The processes that are missing from the snapshot.
    public var missing: [MissingProcess] = []
    /// The node-to-node channels whose in-flight messages were not fully recorded. The snapshot may be
    /// missing messages on these channels.
    public var openChannels: [(from: String, to: String)] = []

    /// Creates an empty snapshot.
    public init(id: GlobalSnapshotID) { self.id = id }
}

extension HTTPAPI {
    func write(_ snapshot: GlobalSnapshot, to json: inout JSONWriter) {
        json.field("id", snapshot.id.description)
        json.field("complete", snapshot.missing.isEmpty && snapshot.openChannels.isEmpty)
        json.name("states")
        json.beginObject()
        for process in snapshot.processes.sorted(by: { $0.name < $1.name }) {
            json.name(process.name)
            json.beginObject()
            json.field("home", process.home)
            json.name("state")
            if let state = process.state {
                json.raw(state.json)
                json.field("time", state.time.rfc3339)
                write(state.stamp, to: &json)
            } else {
                json.null()
            }
            json.endObject()
        }
        json.endObject()
        json.name("channels")
        json.beginObject()
        let channels = Dictionary(grouping: snapshot.messages) { "\($0.item.from)->\($0.to)" }
        for (name, messages) in channels.sorted(by: { $0.key < $1.key }) {
            json.name(name)
            json.beginArray()
            for message in messages { write(message, to: &json) }
            json.endArray()
        }
        json.endObject()
        json.name("missing")
        json.beginArray()
        for gap in snapshot.missing {
            json.beginObject()
            json.field("name", gap.name)
            json.field("home", gap.home)
            json.field("reason", gap.reason.wireName)
            json.endObject()
        }
        json.endArray()
        json.name("open")
        json.beginArray()
        for channel in snapshot.openChannels { json.string("\(channel.from)->\(channel.to)") }
        json.endArray()
    }

    private func write(_ message: GlobalSnapshot.Message, to json: inout JSONWriter) {
        json.beginObject()
        json.field("id", message.item.id)
        json.field("from", message.item.from)
        json.field("to", message.to)
        json.field("channel", message.item.channel)
        json.bytesField("body", message.item.body)
        json.field("in_inbox", message.isInInbox)
        if let order = message.item.order { json.field("order", order) }
        write(message.item.stamp, to: &json)
        json.endObject()
    }
}

extension GlobalSnapshotGap {
    /// The reason as responses show it.
    fileprivate var wireName: String {
        switch self {
        case .silent: "no_answer"
        case .busy: "too_many_snapshots"
        case .tooLarge: "too_large"
        case .restarted: "restarted"
        }
    }
}
