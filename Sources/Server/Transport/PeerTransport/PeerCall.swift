import Curl
package import Primitives

/// A node has one channel of each class to a peer, so that no class waits behind another.
package enum TrafficClass: Int, CaseIterable {
    /// Heartbeats, small batches of entries, and relayed requests for leases.
    case control
    /// Large batches of entries, and snapshots.
    case bulk
    case relay
}

/// The next part of a response.
package struct CallReport: Sendable {
    package struct Failure: Error {
        package let reason: String
        /// Whether any part of the request may have been sent.
        package let reached: Bool
        /// Whether the request never left this node's queue, which says nothing about the peer.
        var wasQueued: Bool = false
    }

    /// The start of the reason for a failure, before the status.
    package static let proxyReason: String = "a proxy responded with status"

    /// The status and the field lines, in the first report only.
    package var head: (status: Int, lines: [UInt8])?
    package var body: [UInt8] = []
    /// Set in the last report.
    package var end: Result<Void, Failure>?

    /// Whether the head is that of an error that no node has rendered.
    var isFromProxy: Bool { head.map { Self.isFromProxy(status: $0.status, lines: $0.lines) } ?? false }

    static func isFromProxy(status: Int, lines: [UInt8]) -> Bool {
        guard status >= 300 else { return false }
        return !lines.split(separator: UInt8(ascii: "\n")).contains { line in
            let text: String = String(decoding: line, as: UTF8.self).lowercased()
            return text.hasPrefix("parley-") || text.hasPrefix("server: parley")
        }
    }

    /// Returns the value of a field of the head.
    package func field(_ lowercaseName: String) -> String? {
        let count: Int = lowercaseName.utf8.count
        let line: ArraySlice<UInt8>? = head?.lines.split(separator: UInt8(ascii: "\n")).first {
            $0.dropFirst(count).first == UInt8(ascii: ":")
                && String(decoding: $0.prefix(count), as: UTF8.self).lowercased() == lowercaseName
        }
        return line.map { String(decoding: $0.dropFirst(count + ": ".count).dropLast(), as: UTF8.self) }
    }
}

/// One request to another node. It is sent at most once.
package final class PeerCall {
    package enum Delivery {
        /// One report has the whole response. The call fails if it makes no progress for `timeout`.
        case whole(maxBytes: Int, timeout: Instant.TimeAmount)
        /// The response may last indefinitely, and pauses until its parts are acknowledged.
        case parts
    }

    static let timeoutReason: String = CurlError.timeout(reached: true).reason
    static let silenceReason: String = "the connection has stopped passing data"

    /// Whether the peer may have received the request.
    package internal(set) var isSent: Bool = false
    let template: RequestTemplate
    let delivery: Delivery
    let request: OutgoingStream
    let startedAt: Instant
    var body: [UInt8]
    /// Nil once the call has ended.
    var handler: ((CallReport) -> Void)?
    /// Set while a channel carries the call.
    var channel: ClientChannel?
    var response: CallReport = CallReport()
    var progressAt: Instant
    /// The channel's output up to this offset includes the request.
    var endOffset: Int?
    /// The acknowledged bytes that the peer has not been told of.
    var credit: Int = 0

    init(number: UInt64, _ template: RequestTemplate, body: [UInt8], _ delivery: Delivery, at now: Instant) {
        self.template = template
        self.body = body
        self.delivery = delivery
        request = OutgoingStream(number: number)
        startedAt = now
        progressAt = now
    }

    var number: UInt64 { request.number }
    var timeout: Instant.TimeAmount? { if case .whole(_, let timeout) = delivery { timeout } else { nil } }
}

/// The reports that wait until handlers can run without interrupting the transport.
final class ReportQueue {
    var reports: [(call: PeerCall, report: CallReport)] = []

    func fail(_ call: PeerCall, _ reason: String) {
        reports.append((call, CallReport(end: .failure(.init(reason: reason, reached: call.isSent)))))
    }
}
