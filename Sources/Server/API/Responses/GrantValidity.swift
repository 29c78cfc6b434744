import JSON
package import Store

/// For how long a client may rely on a grant, counted from when it sent the request. All times are in
/// milliseconds.
package struct GrantValidity: Sendable, Equatable {
    /// The node's clock may be faster than the client's by one part in this many.
    private static let driftDivisor: Int64 = 5_000

    /// The time from the request to the grant that the node can prove.
    private let waited: Int64
    private let duration: Int64
    /// The time until something other than the grant's own timer ends it.
    package var limit: Int64 = .max
    /// For a request that has waited, the longest time that may have passed since the grant.
    let age: Int64

    package init(duration: Int64, waited: Int64 = 0, age: Int64 = 0) {
        self.duration = duration
        self.waited = waited - waited / Self.driftDivisor
        self.age = age
    }

    /// `duration` is that of one grant of a batch.
    func milliseconds(ofDuration duration: Int64? = nil) -> Int64 {
        waited + min(duration ?? self.duration, limit)
    }
}

extension JSONWriter {
    mutating func field(_ validity: GrantValidity?, ofDuration duration: Int64? = nil) {
        if let validity { field("valid_ms", validity.milliseconds(ofDuration: duration)) }
    }
}

extension WritePlan {
    package var action: (any Action)? {
        if case .operation(let operation) = change { operation.action } else { nil }
    }
}
