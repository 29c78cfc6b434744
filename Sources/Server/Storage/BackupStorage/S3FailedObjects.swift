import Primitives

/// The objects that a working bucket has recently failed to deliver. A command reads some files many times,
/// and must not go through all retries each time.
struct S3FailedObjects {
    struct Failure {
        let error: S3Error
        let range: Range<Int>
        let time: Instant
    }

    private static let maxCount: Int = 1_024
    private static let lifetime: Instant.TimeAmount = .seconds(60)
    /// The bucket counts as unavailable once this many objects have failed over this long, and none was read.
    private static let outageCount: Int = 4
    private static let outageTime: Instant.TimeAmount = .seconds(20)

    private var failures: [String: Failure] = [:]
    private var streak: (count: Int, start: Instant, end: Instant)?

    func failure(of url: String, at now: Instant) -> Failure? {
        failures[url].flatMap { now - $0.time < Self.lifetime ? $0 : nil }
    }

    mutating func recordSuccess(of url: String, range: Range<Int>) {
        streak = nil
        // A store may deliver the header of an object whose rest is damaged.
        if failures[url]?.range == range { failures[url] = nil }
    }

    /// Returns false if the bucket seems to deliver no object at all.
    mutating func record(_ failure: Failure, of url: String) -> Bool {
        let now: Instant = failure.time
        let earlier: (count: Int, start: Instant, end: Instant)? = streak.flatMap {
            now - $0.end < Self.lifetime ? $0 : nil
        }
        let (count, start): (Int, Instant) = ((earlier?.count ?? 0) + 1, earlier?.start ?? now)
        streak = (count, start, now)
        guard count < Self.outageCount || now - start < Self.outageTime else { return false }
        if failures.count >= Self.maxCount { failures = [:] }
        failures[url] = failure
        return true
    }
}
