// The actions on the subscribers of topics.

package import Primitives

/// Creates a subscriber, and its topic if necessary. An existing subscriber keeps its cursor unless `after`
/// is set.
package struct Subscribe: AuthorizedAction {
    /// The first message of a new subscriber.
    package enum Start: UInt8, StringEnumValue {
        case oldest = 1
        case next = 2
    }

    package static let code: ActionCode = ActionCode(17, 6)
    package var topic: String = ""
    package var subscriber: String = ""
    package var start: Start = .oldest
    package var after: UInt64?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("topic", &topic, .name.required)
        try f("subscriber", &subscriber, .name.required)
        try f("start", &start)
        try f("after", &after, .number(0...Int64.max))
        try f.check(after == nil || start == .oldest, "after", "cannot be combined with start")
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .topics, topic) }

    package func usesReserve(in state: Keyspace) -> Bool { existing(in: state) == nil }

    private func existing(in state: Keyspace) -> SequenceCursor? {
        try? state.subscription(subscriber, to: topic).get().cursor
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> SubscriberCursor {
        let sequence: MessageSequence? = state.topic(topic)?.sequence
        if let after, after > sequence?.last ?? 0 { throw .topic(.futureOffset(topic: topic, after)) }
        let old: SequenceCursor? = existing(in: state)
        if old == nil {
            guard sequence.map(state.cursorCount) ?? 0 < Limits.subscribers else {
                throw .topic(.tooManySubscribers(topic: topic))
            }
            try state.requireSpace(forRowOf: self)
        }
        var stored: Topic = state.existingOrNewTopic(topic)
        if sequence == nil { state.coordination.store(&stored) }
        if let old, after == nil { return SubscriberCursor { $0.cursor = old } }
        var cursor: SequenceCursor = SequenceCursor()
        (cursor.name, cursor.placement) = (subscriber, state.coordination.nextToken())
        cursor.offset = after ?? (start == .oldest ? stored.sequence.floor : stored.sequence.last)
        state.coordination.set(stored.sequence.cursorRow(subscriber), cursor)
        // A cursor that has moved back has messages for its waiting readers.
        if after != nil { state.coordination.notifications.append(.changed(stored.row)) }
        return SubscriberCursor { ($0.cursor, $0.isNew) = (cursor, old == nil) }
    }
}

package struct SubscriberCursor: ActionResult, FieldCodable {
    package static let code: ActionCode = ActionCode(17, 6)
    package var cursor: SequenceCursor = SequenceCursor()
    package var isNew: Bool = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try cursor.fields(&f)
        try f.hidden(&isNew)
    }
}

package struct Unsubscribe: AuthorizedAction {
    package static let code: ActionCode = ActionCode(17, 7)
    package var topic: String = ""
    package var subscriber: String = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("topic", &topic, .name.required)
        try f("subscriber", &subscriber, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .topics, topic) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> SubscriberCursor {
        switch state.subscription(subscriber, to: topic) {
        case .failure(let rejection): throw .topic(rejection)
        case .success(let found):
            state.coordination.remove(found.topic.sequence.cursorRow(subscriber))
            state.coordination.notifications.append(.changed(found.topic.row))
            return SubscriberCursor { $0.cursor = found.cursor }
        }
    }
}

/// Acknowledges all of a subscriber's messages up to an offset. It never moves the cursor back.
package struct AcknowledgeOffset: AuthorizedAction, Equatable {
    package static let code: ActionCode = ActionCode(17, 8)
    package var topic: String = ""
    package var subscriber: String = ""
    package var offset: UInt64 = 0
    /// Where the cursor must be.
    package var after: UInt64?
    /// The generation in which the messages were read. In a later one, they must be read again.
    var generation: UInt64?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("topic", &topic, .name.required)
        try f("subscriber", &subscriber, .name.required)
        try f("offset", &offset, .number(1...Int64.max).required, "the offset of the last processed message")
        try f("after", &after, .number(0...Int64.max))
        try f("generation", &generation, .number(0...Int64.max))
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .topics, topic) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> SubscriberCursor {
        if let generation, let cursor = try? state.subscription(subscriber, to: topic).get().cursor,
            generation != state.generation(of: cursor)
        {
            return SubscriberCursor { $0.cursor = cursor }
        }
        if let rejection = rejection(in: state, isExclusive: false) { throw .topic(rejection) }
        return advance(in: &state)
    }

    /// With `isExclusive`, the action must cover no message that another one has acknowledged, and no more
    /// than the next message unless it names the cursor.
    func rejection(in state: Keyspace, isExclusive: Bool) -> TopicRejection? {
        let found: (topic: Topic, cursor: SequenceCursor)
        do { found = try state.subscription(subscriber, to: topic).get() } catch { return error }
        let (sequence, current): (MessageSequence, UInt64) = (found.topic.sequence, found.cursor.offset)
        guard offset <= sequence.last else { return .futureOffset(topic: topic, offset) }
        let isExpected: Bool =
            if let after {
                after == current && (!isExclusive || offset > current)
            } else {
                !isExclusive
                    || state.page(of: sequence, after: current, limit: 1, maxBytes: 0).lastOffset == offset
            }
        return isExpected ? nil : .cursorMoved(topic: topic, subscriber: subscriber, offset: current)
    }

    /// Applies the action, which the caller has validated.
    func advance(in state: inout Keyspace) -> SubscriberCursor {
        guard case .success(let found) = state.subscription(subscriber, to: topic) else {
            preconditionFailure("an acknowledgement was not validated")
        }
        var cursor: SequenceCursor = found.cursor
        cursor.offset = max(offset, cursor.offset)
        state.coordination.set(found.topic.sequence.cursorRow(subscriber), cursor)
        return SubscriberCursor { $0.cursor = cursor }
    }
}
