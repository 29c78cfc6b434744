extension ModelChecker {
    /// A transition between global states: an event and the node that it affects. It is packed into four
    /// bytes because every state stores the action that led to it.
    struct Action: Equatable {
        enum Kind: UInt32 {
            case deliver, timeout, propose, read, transfer, persisted, crash, checkpoint, fetched, unreachable
            case delay, shorten, isolate, rejoin

            /// Whether a node can take this action on its own, such as a timeout, without receiving a
            /// message.
            var isSpontaneous: Bool {
                switch self {
                case .deliver, .persisted, .fetched, .delay, .shorten, .isolate, .rejoin: false
                case .timeout, .propose, .read, .transfer, .crash, .checkpoint, .unreachable: true
                }
            }
        }

        /// Variants of a step.
        struct Variant: OptionSet {
            let rawValue: UInt32
            /// The disk write that the step causes does not become durable immediately.
            static let slow = Variant(rawValue: 1)
            /// The message arrives after the receiver has lost contact with its leader.
            static let late = Variant(rawValue: 2)
            /// The message is duplicated: it arrives and also stays in flight.
            static let duplicated = Variant(rawValue: 4)
            /// The node handles its next event before flushing its output.
            static let open = Variant(rawValue: 8)
        }

        /// From the highest bit down: kind (4 bits), variant (4), 0-based node (3), operand (21).
        let code: UInt32

        static let operandBits: UInt32 = 21
        static let operandMask: UInt32 = 1 << operandBits - 1

        init(code: UInt32) { self.code = code }

        init(_ kind: Kind, node: Int, operand: UInt32 = 0, variant: Variant = []) {
            code =
                kind.rawValue << 28 | variant.rawValue << 24 | UInt32(node) << Self.operandBits | operand
        }

        /// Creates the delivery of a message.
        init(delivering flight: InFlightMessage, variant: Variant = []) {
            self.init(.deliver, node: flight.receiver, operand: UInt32(flight.message), variant: variant)
        }

        var kind: Kind { Kind(rawValue: code >> 28) ?? .deliver }
        var variant: Variant { Variant(rawValue: code >> 24 & 15) }
        var node: Int { Int(code >> Self.operandBits & 7) }
        var operand: UInt32 { code & Self.operandMask }

        /// Returns the same action with a different variant.
        func withVariant(_ variant: Variant) -> Action {
            Action(code: code & ~(15 << 24) | variant.rawValue << 24)
        }

        /// Whether the action affects only the network and is invisible to the node.
        var isNetworkAction: Bool { kind.rawValue >= Kind.delay.rawValue }

        /// The part of the action that the node can observe.
        var event: UInt32 { code & ~(7 << Self.operandBits | Variant.duplicated.rawValue << 24) }
    }

    /// A message in flight: its index in the table of distinct messages, its sender and receiver, and whether
    /// it is delayed.
    struct InFlightMessage: Equatable, Comparable {
        let code: UInt32

        private static let delayedBit: UInt32 = 1 << 31

        init(code: UInt32) { self.code = code }

        /// Creates an in-flight message. `sender` and `receiver` are 0-based node indices.
        init(message: Int, from sender: Int, to receiver: Int) {
            let link = UInt32(receiver) << 3 | UInt32(sender)
            code = link << Action.operandBits | UInt32(message)
        }

        var message: Int { Int(code & Action.operandMask) }
        /// The 0-based index of the receiver.
        var receiver: Int { Int(code >> (Action.operandBits + 3) & 7) }
        /// The 0-based index of the sender.
        var sender: Int { Int(code >> Action.operandBits & 7) }
        /// Identifies the pair of sender and receiver.
        var link: UInt32 { code >> Action.operandBits & 63 }
        /// Whether the message is delayed, so that it no longer blocks later messages.
        var isDelayed: Bool { code & Self.delayedBit != 0 }
        var delayed: InFlightMessage { InFlightMessage(code: code | Self.delayedBit) }
        /// Returns whether both are the same message, delayed or not.
        func isSame(as other: InFlightMessage) -> Bool { (code ^ other.code) & ~Self.delayedBit == 0 }

        static func < (a: InFlightMessage, b: InFlightMessage) -> Bool { a.code < b.code }
    }
}
