package import Primitives

/// A step of a transaction that changes a topic.
public struct TopicStep: Sendable, Equatable {
    package enum Change: Sendable, Equatable {
        case publish(Publish)
        /// It fails if the messages were acknowledged before, so the transaction's writes happen once.
        case acknowledge(AcknowledgeOffset)
    }

    package var change: Change

    package init(_ change: Change) { self.change = change }

    private var action: any AuthorizedAction {
        switch change {
        case .publish(let action): action
        case .acknowledge(let action): action
        }
    }

    package var topic: String {
        switch change {
        case .publish(let action): action.topic
        case .acknowledge(let action): action.topic
        }
    }

    var permission: RequiredPermission { action.permission }
    var payloadSize: Int { action.payloadSize }
    var storedBytes: Int { action.consumesSpace ? action.storedBytes : 0 }
}

extension TopicStep: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { AnyAction(action).encode(into: &writer) }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch ActionCode(try reader.byte(), try reader.byte()) {
        case Publish.code: change = .publish(try reader.next())
        case AcknowledgeOffset.code: change = .acknowledge(try reader.next())
        default: throw .malformed
        }
    }
}

extension Transaction {
    var usesSequences: Bool {
        (then + (otherwise ?? [])).contains { step in
            switch step {
            case .topic, .participant: true
            case .transaction(let nested): nested.usesSequences
            default: false
            }
        }
    }
}

extension Keyspace {
    /// Returns the index and rejection of the first topic step that would fail. Like conditions, they are
    /// judged by the state before the transaction.
    func topicRejection(of steps: [Transaction.Step]) -> (place: Int, StepRejection)? {
        var advanced: [[String]: UInt64] = [:]
        for case (let index, .topic(let step)) in steps.enumerated() {
            switch step.change {
            case .publish: if !hasCapacityForMessages { return (index, .full) }
            case .acknowledge(let action):
                if let rejection = action.rejection(in: self, isExclusive: true) {
                    return (index, .topic(rejection))
                }
                let (topic, name): (String, String) = (action.topic, action.subscriber)
                if let offset = advanced.updateValue(action.offset, forKey: [topic, name]) {
                    return (index, .topic(.cursorMoved(topic: topic, subscriber: name, offset: offset)))
                }
            }
        }
        return nil
    }

    /// Applies the topic steps in order. They have already been validated.
    mutating func applyTopicSteps(
        _ steps: [Transaction.Step], into results: inout [TransactionOutcome.Result?]
    ) {
        for case (let index, .topic(let step)) in steps.enumerated() {
            switch step.change {
            case .publish(let action):
                let offset: UInt64 = action.append(in: &self).last
                results[index] = .wrote(.done(PublishedMessage { $0.offset = offset }))
            case .acknowledge(let action): results[index] = .wrote(.done(action.advance(in: &self)))
            }
        }
    }
}
