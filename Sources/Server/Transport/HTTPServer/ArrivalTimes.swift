import Primitives

/// Finds how long a connection's input has waited in its socket, and errs towards a shorter time.
///
/// The kernel reports only when the newest byte arrived. For a client that keeps sending, earlier samples
/// therefore date the older bytes.
struct ArrivalTimes {
    /// The time between samples, which take system calls. A shorter wait counts as none.
    static let resolution: Instant.TimeAmount = .milliseconds(50)
    /// How long input without a wait spares the other connections their samples.
    static let promptInterval: Instant.TimeAmount = .milliseconds(5)
    private static let maxSamples: Int = 128

    /// The input up to each offset had arrived at its time. Oldest first.
    private var samples: [(offset: Int, time: Instant)] = []
    private(set) var nextSample: Instant = .zero
    /// Until then, input waited for the connection's own earlier requests, and not because the node was busy.
    var pausedUntil: Instant = .zero

    var hasSamples: Bool { !samples.isEmpty }

    /// Records that `unread` bytes follow `offset`, and that the last byte arrived at `time`.
    mutating func record(unread: Int, after offset: Int, arrivedAt time: Instant, at now: Instant) {
        nextSample = now + Self.resolution
        guard unread > 0 || now - time >= Self.resolution, samples.count < Self.maxSamples else { return }
        samples.append((offset + unread, time))
    }

    /// Returns the wait of the input that was just read, which ends at `offset`.
    mutating func wait(upTo offset: Int, at now: Instant) -> Instant.TimeAmount {
        let arrival: Instant = max(pausedUntil, samples.first { $0.offset >= offset }?.time ?? now)
        samples.removeAll { $0.offset <= offset }
        return now - arrival >= Self.resolution ? now - arrival : .zero
    }
}
