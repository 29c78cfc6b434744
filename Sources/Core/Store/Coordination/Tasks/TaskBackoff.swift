import Primitives

/// The delay after a task's failed attempt, in milliseconds. It doubles with each failure.
package struct TaskBackoff: Sendable, Equatable {
    package var initial: Int64 = 1_000
    package var maximum: Int64 = 300_000

    package init() {}

    func delay(after attempts: UInt32) -> Int64 {
        let doublings: Int = Int(max(1, attempts) - 1)
        return initial > maximum >> doublings ? maximum : initial << doublings
    }
}

extension TaskBackoff: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&initial, &maximum)
        try f.check(min(initial, maximum) >= 1 && max(initial, maximum) <= Limits.queueMilliseconds)
    }
}
