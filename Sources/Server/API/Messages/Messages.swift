// Messages between participants (named client processes) and nodes: delivery guarantees, send requests and
// delivery status.

public import Clocks
public import Primitives
public import Store

/// A message's delivery guarantee (the link abstractions of Cachin, Guerraoui and Rodrigues, chapter 2).
public enum MessageDelivery: String, Sendable, CaseIterable {
    /// Sent once. It may be lost or delayed.
    case unreliable
    /// Resent until its TTL expires or the recipient consumes it. It may arrive more than once.
    case stubborn
    /// Resent until it is acknowledged. It arrives exactly once if both processes stay up.
    case reliable
    /// The default. Replicated until it is consumed or its TTL expires. The message survives a crash of the
    /// sender, the recipient and any minority of nodes (Cachin, Guerraoui and Rodrigues, section 2.4.5).
    case logged
}

/// A message's ordering guarantee.
public enum MessageOrdering: String, Sendable, CaseIterable {
    /// No ordering guarantee.
    case none
    /// Delivered after all earlier messages from this node to the same recipient with the same delivery
    /// guarantee.
    case fifo
    /// Delivered after all messages that the sender had previously sent or consumed. Only for messages stored
    /// in the Raft log (`delivery=logged`).
    case causal
    /// Delivered in Raft log order to all recipients, which is also causal order. Only for messages with
    /// `delivery=logged`.
    case total
}

/// The delivery status of a message that this node sent.
public struct MessageRecord: Sendable, Equatable {
    /// The delivery state for one recipient.
    public enum State: String, Sendable, CaseIterable {
        /// The message is in flight.
        case sent
        /// The message reached the recipient's inbox.
        case delivered
        /// The recipient consumed the message.
        case acked
        /// The TTL expired. The message may still have arrived. With `delivery=logged`, this state means that
        /// the message was not consumed.
        case expired
        /// The recipient's process ended before it confirmed the message, or the inbox was removed before the
        /// message was consumed. The recipient may still have read the message.
        case lost
        /// The recipient's backlog is full, so the message was not sent or not added to the inbox.
        case refused
        /// No node or participant has the recipient's name.
        case unknown

        /// Whether the delivery state can no longer change, unless an acknowledgement arrives late.
        public var isFinal: Bool { self != .sent && self != .delivered }

        /// Whether a message's delivery state may change from `state` to this one.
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

    /// The delivery status for one recipient.
    public struct Recipient: Sendable, Equatable {
        /// The recipient's name, as the client wrote it.
        public var name: String
        /// The recipient node, or the node that hosts the recipient participant's inbox; nil if the name is
        /// unknown.
        public var node: NodeID?
        /// The current delivery state.
        public var state: State
        /// How many times the message was transmitted to the recipient's node, or 0. For a fragmented
        /// message, the highest count of any fragment.
        public var attempts = 0
        /// The state changes so far, with the time at which the sender learned of each.
        public var path: [Step] = []

        /// A change of the delivery state.
        public struct Step: Sendable, Equatable {
            /// The new state.
            public var state: State
            /// The time of the change, by the sending node's wall clock.
            public var time: WallTime
            package init(state: State, time: WallTime) {
                self.state = state
                self.time = time
            }
        }

        /// Records a change to `state`.
        public mutating func step(to state: State, at time: WallTime) {
            self.state = state
            path.append(Step(state: state, time: time))
        }

        /// The canonical inbox name. A node's inbox may also be written as `node:n1`.
        public var inbox: String { HTTPAPI.inbox(name) }

        /// Creates a recipient.
        public init(name: String, node: NodeID?, state: State) {
            self.name = name
            self.node = node
            self.state = state
        }
    }

    package var id: RequestID
    /// The delivery guarantee.
    public var delivery: MessageDelivery
    /// The ordering guarantee.
    public var ordering: MessageOrdering
    /// The channel, a name that separates message streams.
    public var channel: String
    /// The sender's name.
    public var from: String
    /// The send time, and the time at which the message expires, if it does.
    public var sent: WallTime, until: WallTime?
    /// The logical timestamps of the send event.
    public var stamp = Stamp()
    /// The idempotency key, if any.
    public var idempotencyKey: IdempotencyKey?
    /// The sender, as the owner of requests; nil without authentication.
    public var user: String?
    /// The status for each recipient.
    public var recipients: [Recipient] = []

    /// Whether every recipient's state is terminal.
    public var isFinal: Bool { recipients.allSatisfy(\.state.isFinal) }

    /// Creates a record without recipients.
    public init(
        id: RequestID, delivery: MessageDelivery, ordering: MessageOrdering, channel: String, from: String,
        sent: WallTime, until: WallTime?
    ) {
        self.id = id
        self.delivery = delivery
        self.ordering = ordering
        self.channel = channel
        self.from = from
        self.sent = sent
        self.until = until
    }

    package init(_ id: RequestID, of plan: MessagePlan, _ stamp: Stamp, at time: WallTime) {
        let ttl: Instant.TimeAmount? = plan.delivery == .logged ? plan.ttl : plan.linkTTL
        self.init(
            id: id, delivery: plan.delivery, ordering: plan.ordering, channel: plan.channel, from: plan.from,
            sent: time, until: ttl.map { WallTime(milliseconds: time.milliseconds + $0.milliseconds) })
        (self.stamp, idempotencyKey) = (stamp, plan.idempotencyKey)
    }
}

/// A request to send a message.
public struct MessagePlan: Sendable, Equatable {
    /// The recipients of a message.
    public enum Recipients: Sendable, Equatable {
        /// Every node but the sender.
        case all
        /// The named nodes and participants.
        case named([String])
    }

    /// The recipients.
    public let to: Recipients
    /// The recipients' names, as the client wrote them or as `*` stands for them.
    public let names: [String]
    /// The channel, a name that separates message streams.
    public let channel: String
    /// The payload.
    public let body: [UInt8]
    /// The sender's name, which defaults to the node's name.
    public let from: String
    /// The delivery guarantee.
    public var delivery: MessageDelivery
    /// Whether the client has not asked for the log, which is then only the default.
    let mayUseLinks: Bool
    /// The ordering guarantee.
    public let ordering: MessageOrdering
    /// When the message expires, if the client has said so.
    public let ttl: Instant.TimeAmount?
    /// The idempotency key, if any.
    public let idempotencyKey: IdempotencyKey?
    /// How long the client waits for the delivery result; nil if it does not wait.
    public let wait: Instant.TimeAmount?
    /// The client's response preferences.
    public let traits: RequestTraits
    /// Whether this request repeats an earlier one with the same idempotency key. If so, the message is not
    /// sent again.
    public var isReplay = false

    /// How long a link tries to deliver the message.
    package var linkTTL: Instant.TimeAmount { ttl ?? .seconds(3_600) }

    /// The message as level 5 sends it by default; nil if it must be logged.
    package var overLinks: MessagePlan? {
        var plan: MessagePlan = self
        if delivery == .logged { plan.delivery = .reliable }
        return mayUseLinks ? plan : nil
    }
}
