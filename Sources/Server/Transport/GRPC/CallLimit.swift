import Primitives

/// Limits the concurrent calls of one method and caller on a connection, after the application has shed one.
///
/// HTTP/2's own limit covers all streams, so new watches and renewals would wait behind the excess calls.
final class CallLimit {
    static let maxPerConnection: Int = 8
    /// The limit ends this long after the application has last shed a call.
    private static let lifetime: Instant.TimeAmount = .seconds(2)
    /// It also ends once its calls have ended and the client has been silent for this long.
    private static let idleTime: Instant.TimeAmount = .milliseconds(250)
    /// It grows by one for this many successes, so the application keeps deciding on a few excess calls.
    private static let successesPerIncrease: Int = 8

    /// The rejections that the caller's next call reports to the application.
    var rejectedCount: Int = 0
    private var expiry: Instant = .zero
    private let path: [UInt8]
    /// How many of the connection's kept headers, from the first, identify the caller.
    private let callerHeaders: Int
    private let caller: [UInt8]?
    private var openCount: Int = 0
    /// How many more calls may start.
    private var freeCount: Int = 0
    private var successCount: Int = 0

    init(like stream: GRPCStream, callerHeaders: Int) {
        path = stream.path
        self.callerHeaders = callerHeaders
        caller = stream.metadata.last { $0.index < callerHeaders }?.value
    }

    var hasRoom: Bool { freeCount > 0 || openCount == 0 }

    func hasEnded(at now: Instant, lastInput: Instant) -> Bool {
        expiry <= now || openCount == 0 && now - lastInput >= Self.idleTime
    }

    func covers(_ method: [UInt8], _ metadata: [(index: Int, value: [UInt8])]) -> Bool {
        method == path && metadata.last { $0.index < callerHeaders }?.value == caller
    }

    func add(_ stream: GRPCStream) {
        stream.limit = self
        stream.earlierRejections = exchange(&rejectedCount, with: 0)
        openCount += 1
        freeCount = max(0, freeCount - 1)
    }

    /// Frees the place of a call that has ended. That of an excess call is not given to another.
    func remove(_ stream: GRPCStream) {
        openCount -= 1
        guard stream.status?.isExcess != true else { return }
        freeCount += 1
        guard stream.status?.code == 0 else { return }
        successCount += 1
        if successCount.isMultiple(of: Self.successesPerIncrease) { freeCount += 1 }
    }

    func extend(at now: Instant) { expiry = now + Self.lifetime }
}
