public import Primitives

/// A change in the connection of a long-running client.
public enum ConnectionEvent: Sendable, Equatable, CustomStringConvertible {
    /// The connection failed for this reason, and other endpoints are tried.
    case lost(String)
    /// No endpoint has worked for the given duration. The text lists each endpoint's failure.
    case stillLost(Instant.TimeAmount, String)
    /// The connection was restored at this endpoint.
    case restored(String)

    /// A one-line, human-readable description.
    public var description: String {
        switch self {
        case .lost(let reason): "connection lost, reconnecting: \(reason)"
        case .stillLost(let span, let reasons):
            "still reconnecting after \(span.milliseconds / 1_000) s: \(reasons)"
        case .restored(let endpoint): "reconnected to \(endpoint)"
        }
    }
}

/// Chooses the endpoint for each attempt of a long-running client, and decides when to pause or give up.
package struct Reconnection {
    private let endpoints: [Endpoint]
    private let timeout: Instant.TimeAmount
    private let report: ((ConnectionEvent) -> Void)?
    private var index = 0
    private var hasConnected = false
    /// The latest failure of each endpoint since the last success.
    private var reasons: [String] = []
    private var failures = 0
    private var failingSince = ContinuousClock.now
    private var reportedAt = ContinuousClock.now

    private static let reportInterval = Duration.seconds(30)

    /// Creates a policy that gives up when every endpoint has failed and `timeout` has passed. If `report` is
    /// given, it gives up only before the first successful connection, and afterwards retries forever.
    package init(endpoints: [Endpoint], timeout: Instant.TimeAmount, report: ((ConnectionEvent) -> Void)?) {
        precondition(!endpoints.isEmpty, "a client needs an endpoint")
        (self.endpoints, self.timeout, self.report) = (endpoints, timeout, report)
    }

    /// The endpoint to use now.
    package var endpoint: Endpoint { endpoints[index] }

    /// Records that an earlier request has reached the cluster.
    package mutating func assumeConnected() { hasConnected = true }

    /// Records that the current endpoint works.
    package mutating func succeeded() {
        if failures > 0, hasConnected { report?(.restored("\(endpoint)")) }
        (hasConnected, failures, reasons) = (true, 0, [])
    }

    /// Records a failure and moves to the next endpoint. Returns whether all endpoints have been tried, so
    /// that the caller should pause.
    package mutating func failed(
        _ reason: String, at now: ContinuousClock.Instant = .now
    ) throws(ClientError) -> Bool {
        let reason = "\(endpoint): \(reason)"
        reasons = reasons.suffix(endpoints.count - 1) + [reason]
        failures += 1
        index = (index + 1) % endpoints.count
        if failures == 1 { (failingSince, reportedAt) = (now, now) }
        let (duration, all) = ((now - failingSince).span, reasons.joined(separator: "; "))
        if let report, hasConnected {
            if failures == 1 { report(.lost(reason)) }
            if now - reportedAt >= Self.reportInterval {
                reportedAt = now
                report(.stillLost(duration, all))
            }
        } else if failures >= endpoints.count, duration >= timeout {
            throw .unavailable(all, nil)
        }
        return failures.isMultiple(of: endpoints.count)
    }
}

extension Problem {
    /// Whether the same read may succeed later or at another node.
    package var isTransient: Bool { status >= 500 || [408, 421, 429].contains(status) }
}
