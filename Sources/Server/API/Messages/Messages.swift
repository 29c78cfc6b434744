// Messages from participant to participant: what is promised, what is to be sent, and what became of it.

public import Clocks
public import Primitives
public import Store

/// What is promised of a message (the ladder of Cachin, Guerraoui and Rodrigues, chapter 2).
public enum MessageDelivery: String, Sendable, CaseIterable {
    /// Sent once: it may be lost, and come late.
    case unreliable
    /// Sent again and again until its time is over or the recipient takes it: it may come more than once.
    case stubborn
    /// Sent until it is acknowledged: it comes once while both processes live.
    case reliable
    /// Kept by a majority of nodes in their log until it is taken or its time is over: it survives the crash
    /// of sender, recipient and any minority (section 2.4.5 there).
    case logged
}

/// In what order messages come.
public enum MessageOrdering: String, Sendable, CaseIterable {
    /// In any.
    case none
    /// After all that this node sent to the same recipient before, with the same promise.
    case fifo
    /// After all that its sender had sent or taken out before. For logged messages.
    case causal
    /// In one order for all recipients, that of the log, which is a causal one. For logged messages.
    case total
}

/// What a node knows of a message that it sent.
public struct MessageRecord: Sendable, Equatable {
    /// How far it came.
    public enum State: String, Sendable, CaseIterable {
        /// It is on its way.
        case sent
        /// It came to the recipient's inbox.
        case delivered
        /// It was taken out there.
        case acked
        /// Its time was over; whether it came is not known. A logged one was not taken.
        case expired
        /// The recipient's process ended before it had answered, or its inbox did before the message was
        /// taken out; whether it was read is not known.
        case lost
        /// Too much waits for this recipient: it was not sent, or not taken into the inbox.
        case refused
        /// No node and no participant is called so.
        case unknown

        /// Whether nothing comes after it, but that an acknowledgement may come late.
        public var isFinal: Bool { self != .sent && self != .delivered }

        /// Whether it may come after another one.
        public func follows(_ state: State) -> Bool {
            switch (state, self) {
            case (.sent, .delivered), (.sent, .acked), (.sent, .expired), (.sent, .lost),
                (.sent, .refused), (.delivered, .refused), (.delivered, .lost), (.delivered, .expired):
                true
            case (.delivered, .acked), (.expired, .acked), (.lost, .acked): true
            default: false
            }
        }
    }

    /// A recipient.
    public struct Recipient: Sendable, Equatable {
        /// What it is called, as the client did.
        public var name: String
        /// The node, or the participant's home; nil if there is none of that name.
        public var node: NodeID?
        /// How far the message came.
        public var state: State
        /// How often it was sent over a link, or the part of it that was sent most often; else 0.
        public var attempts = 0
        /// How it came so far, with the sender's time of learning it.
        public var path: [Step] = []

        /// A step on its way.
        public struct Step: Sendable, Equatable {
            /// What it was after the step.
            public var state: State
            /// By the wall clock of the node that it was sent from.
            public var time: WallTime
            package init(state: State, time: WallTime) {
                self.state = state
                self.time = time
            }
        }

        /// It goes on.
        public mutating func step(to state: State, at time: WallTime) {
            self.state = state
            path.append(Step(state: state, time: time))
        }

        /// The inbox's name: that of a node may be said as `node:n1`.
        public var inbox: String { name.hasPrefix("node:") ? String(name.dropFirst(5)) : name }

        /// Makes a recipient.
        public init(name: String, node: NodeID?, state: State) {
            self.name = name
            self.node = node
            self.state = state
        }
    }

    package var id: RequestID
    /// What was promised.
    public var delivery: MessageDelivery
    /// In what order it comes.
    public var ordering: MessageOrdering
    /// A name that keeps streams of messages apart.
    public var channel: String
    /// Who said it.
    public var from: String
    /// When it was sent, and until when that is tried.
    public var sent: WallTime, until: WallTime
    /// The logical clocks of its sending.
    public var stamp = Stamp()
    /// By what it is recognised if it is sent again.
    public var once: OnceKey?
    /// The user that sent it; nil without authentication.
    public var user: String?
    /// To whom.
    public var recipients: [Recipient] = []

    /// Whether nothing more is to be learned of it.
    public var isFinal: Bool { recipients.allSatisfy(\.state.isFinal) }

    /// Makes a record without recipients.
    public init(
        id: RequestID, delivery: MessageDelivery, ordering: MessageOrdering, channel: String, from: String,
        sent: WallTime, until: WallTime
    ) {
        self.id = id
        self.delivery = delivery
        self.ordering = ordering
        self.channel = channel
        self.from = from
        self.sent = sent
        self.until = until
    }
}

/// A message to other nodes.
public struct MessagePlan: Sendable, Equatable {
    /// Who gets it.
    public enum Recipients: Sendable, Equatable {
        /// Every node but the sender.
        case all
        /// These.
        case named([String])
    }

    /// Who gets it.
    public let to: Recipients
    /// A name that keeps streams of messages apart.
    public let channel: String
    /// What is said.
    public let body: [UInt8]
    /// Who says it: the node's name unless the client gave another.
    public let from: String
    /// What is promised.
    public let delivery: MessageDelivery
    /// In what order it comes.
    public let ordering: MessageOrdering
    /// For how long it is sent, until it is known to have come.
    public let ttl: Instant.Span
    /// By what the message is recognised if it is sent again.
    public let once: OnceKey?
    /// For how long the sender waits until it is known what became of it; nil: not at all.
    public let wait: Instant.Span?
    /// The wording of the answer.
    public let traits: RequestTraits
    /// The clocks of its sending, once it is sent.
    public internal(set) var stamp = Stamp()
    /// Whether it had been sent before under the same key, and nothing was done now.
    public var isRepeat = false

    /// The recipients who are named.
    public var names: [String] {
        guard case .named(let names) = to else { return [] }
        return names
    }
}

extension WritePlan {
    /// The logged message that it sends, nil if it does something else.
    public var message: MessagePlan? {
        guard case .message(let message, _) = form else { return nil }
        return message
    }

    /// Notes when the logged message is sent, and what this node has to say of it to its recipients' homes.
    public mutating func note(_ stamp: Stamp, context: [UInt8]) {
        guard case .message(var message, let names) = form,
            case .operation(let operation) = change, var send = operation.action as? SendLoggedMessage
        else { return }
        message.stamp = stamp
        send.letter.context = context
        form = .message(message, names)
        change = .operation(.act(send))
    }
}
