package import HTTP
package import Primitives

/// What a waiting request takes along when its shard moves or is divided. It travels in a field that only
/// nodes may set: in the old group's response to a relaying node, and in the request to the new group.
package struct InterruptedWait {
    package static let field: StaticString = "parley-interrupted-wait"

    /// How long the request has waited in earlier groups.
    let elapsed: Instant.TimeAmount
    /// The ID under which it is queued for a lock. Only one replica at a time may serve this waiter, because
    /// each releases the lock if it loses the client.
    package var waiter: RequestID?

    var text: String { "\(elapsed.milliseconds)" + (waiter.map { " \($0)" } ?? "") }
}

extension InterruptedWait {
    package init?(_ text: String?) {
        guard let parts = text?.split(separator: " "), let milliseconds = parts.first.flatMap({ UInt32($0) })
        else { return nil }
        self.init(
            elapsed: .milliseconds(Int(milliseconds)), waiter: parts.count > 1 ? RequestID(parts[1]) : nil)
    }
}

extension Request {
    package var interruptedWait: InterruptedWait? {
        get { InterruptedWait(fieldText(InterruptedWait.field)) }
        set {
            guard newValue != nil || field(InterruptedWait.field) != nil else { return }
            self = replacingFields([(InterruptedWait.field.description, newValue?.text)])
        }
    }
}
