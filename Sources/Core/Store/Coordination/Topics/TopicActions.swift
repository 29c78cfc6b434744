// The actions on topics and their messages.

package import Primitives

enum TopicActions {
    static let all: [any Action.Type] = [
        PutTopic.self, DeleteTopic.self, Publish.self, PublishRequest.self, PublishReply.self,
        Subscribe.self, Unsubscribe.self, AcknowledgeOffset.self,
    ]
}

/// Creates a topic or changes its retention. It works in a full store, since it can free space.
///
/// Omitted settings are kept, because a return to the default could drop messages.
package struct PutTopic: AuthorizedAction {
    package static let code: ActionCode = ActionCode(17, 1)
    package var topic: String = ""
    package var milliseconds: Int64?
    package var maxBytes: Int?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("topic", &topic, .name.required)
        try f("retention_ms", &milliseconds, .duration(Retention.durations))
        try f("max_bytes", &maxBytes, .number(Retention.sizes))
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .topics, topic) }
    package func usesReserve(in state: Keyspace) -> Bool { state.topic(topic) == nil }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ConfiguredTopic {
        let isNew: Bool = state.topic(topic) == nil
        if isNew { try state.requireSpace(forRowOf: self) }
        var stored: Topic = state.existingOrNewTopic(topic)
        if let milliseconds, milliseconds != stored.retention.milliseconds {
            state.coordination.resetAges(in: &stored.sequence)
            stored.retention.milliseconds = milliseconds
        }
        if let maxBytes { stored.retention.maxBytes = maxBytes }
        state.coordination.store(&stored)
        return ConfiguredTopic { ($0.topic, $0.isNew) = (stored, isNew) }
    }
}

package struct ConfiguredTopic: ActionResult, FieldCodable {
    package static let code: ActionCode = ActionCode(17, 1)
    package var topic: Topic = Topic()
    package var isNew: Bool = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try topic.fields(&f)
        try f.hidden(&isNew)
    }
}

/// Deletes a topic with its messages and subscribers.
package struct DeleteTopic: AuthorizedAction {
    package static let code: ActionCode = ActionCode(17, 2)
    package var topic: String = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("topic", &topic, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .topics, topic) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> DeletedTopic {
        guard let stored = state.topic(topic) else { throw .topic(.notFound(topic)) }
        state.coordination.discard(stored.sequence)
        state.coordination.remove(stored.row)
        state.coordination.remove(OwnerLabel.row(.topic, topic))
        state.coordination.notifications.append(.changed(stored.row))
        return DeletedTopic { $0.count = stored.sequence.count }
    }
}

package struct DeletedTopic: ActionResult, FieldCodable {
    package static let code: ActionCode = ActionCode(17, 2)
    package var count: Int = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("deleted_messages", &count)
    }
}

/// Adds a message, creating the topic if necessary.
package struct Publish: AuthorizedAction, Equatable {
    package static let code: ActionCode = ActionCode(17, 3)
    package static let consumesSpace: Bool = true
    package var topic: String = ""
    package var body: [UInt8] = []
    package var traceparent: String?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("topic", &topic, .name.required)
        try f("body", &body, .bytes(0...Limits.messageBytes), "a message")
        try f.hidden(&traceparent)
    }

    package var permission: RequiredPermission { RequiredPermission(.write, .topics, topic) }
    package var payloadSize: Int { body.count + 128 }
    package var storedBytes: Int { body.count + topic.utf8.count + 2 * SequenceMessage.overhead }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> PublishedMessage {
        guard state.hasCapacityForMessages else { throw .coordination(.full) }
        return PublishedMessage { $0.offset = append(in: &state).last }
    }

    /// Returns the sequence that now ends with the message.
    func append(in state: inout Keyspace, isRequest: Bool = false) -> MessageSequence {
        var stored: Topic = state.existingOrNewTopic(topic)
        var message: SequenceMessage = SequenceMessage()
        (message.time, message.isRequest) = (state.lastTime, isRequest)
        (message.traceparent, message.body) = (traceparent, body)
        state.coordination.append(message, to: &stored.sequence)
        state.coordination.store(&stored)
        state.coordination.notifications.append(.changed(stored.row))
        return stored.sequence
    }
}

package struct PublishedMessage: ActionResult, FieldCodable {
    package static let code: ActionCode = ActionCode(17, 3)
    package var offset: UInt64 = 0
    package var isNew: Bool { true }
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f("offset", &offset) }
}

/// Adds a message to which a subscriber can reply.
package struct PublishRequest: AuthorizedAction {
    package static let code: ActionCode = ActionCode(17, 4)
    package static let consumesSpace: Bool = true
    package var message: Publish = Publish()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try message.fields(&f) }

    package var permission: RequiredPermission { message.permission }
    package var payloadSize: Int { message.payloadSize }
    package var storedBytes: Int { message.storedBytes }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> PublishedRequest {
        guard state.hasCapacityForMessages else { throw .coordination(.full) }
        let sequence: MessageSequence = message.append(in: &state, isRequest: true)
        return PublishedRequest { ($0.offset, $0.sequenceID) = (sequence.last, sequence.id) }
    }
}

package struct PublishedRequest: ActionResult, FieldCodable {
    package static let code: ActionCode = ActionCode(17, 4)
    package var offset: UInt64 = 0
    var sequenceID: UInt64 = 0
    /// The node that has the client adds it.
    package var reply: [UInt8]?
    package init() {}

    package init(offset: UInt64, in sequence: MessageSequence) {
        (self.offset, sequenceID) = (offset, sequence.id)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("offset", &offset)
        try f.hidden(&sequenceID)
        try f("reply", &reply)
    }

    /// Returns the request with its reply; nil if there is none yet.
    package func answered(in state: Keyspace) -> PublishedRequest? {
        var request: PublishedRequest = self
        request.reply = state.coordination.bytes(RowKey(.reply, sequenceID).followed(by: offset))
        return request.reply == nil ? nil : request
    }
}

/// Replies to a request. The first reply wins.
package struct PublishReply: AuthorizedAction {
    package static let code: ActionCode = ActionCode(17, 5)
    package static let consumesSpace: Bool = true
    package var topic: String = ""
    package var offset: UInt64 = 0
    package var body: [UInt8] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("topic", &topic, .name.required)
        try f("offset", &offset, .number(1...Int64.max).required, "the offset of the request")
        try f("body", &body, .bytes(0...Limits.messageBytes), "a reply")
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .topics, topic) }
    package var payloadSize: Int { body.count + 128 }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> PublishedReply {
        guard var stored = state.topic(topic) else { throw .topic(.notFound(topic)) }
        guard state.message(at: offset, in: stored.sequence)?.isRequest == true else {
            throw .topic(.requestNotFound(topic: topic, offset))
        }
        guard state.hasCapacityForMessages else { throw .coordination(.full) }
        let isNew: Bool = state.coordination.addReply(body, to: offset, in: &stored.sequence)
        // Making room at once could remove the request before its sender has got the reply.
        if stored.sequence.bytes > stored.retention.maxBytes, stored.sequence.dropTimer == 0 {
            stored.sequence.dropTimer = state.coordination.arm(
                .sequence(.drop(owner: stored.row)), milliseconds: 1_000)
        }
        state.coordination.set(stored.row, stored)
        return PublishedReply { ($0.offset, $0.isNew) = (offset, isNew) }
    }
}

package struct PublishedReply: ActionResult, FieldCodable {
    package static let code: ActionCode = ActionCode(17, 5)
    package var offset: UInt64 = 0
    /// False if the request already had a reply.
    package var isNew: Bool = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("offset", &offset)
        try f.hidden(&isNew)
    }
}

extension Keyspace {
    /// Checks the limits for an action that only sometimes adds a row, and so lacks `consumesSpace`.
    mutating func requireSpace(forRowOf action: some Action) throws(Rejection) {
        guard hasCapacityForMessages else { throw .coordination(.full) }
        if sizeLimit.isSet, let rejection = sizeRejection(adding: action.storedBytes) { throw rejection }
    }
}
