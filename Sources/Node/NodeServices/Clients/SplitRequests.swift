package import HTTP
package import Primitives
import Reservations
import Transport

/// Joins the parts of the large requests that peers send without a channel.
package final class SplitRequests {
    private static let maxBodyBytes: Int = 65 << 20
    private static let maxCount: Int = 1_024
    private static let timeout: Instant.TimeAmount = .seconds(10)

    /// The limit on all unfinished bodies. A single one may exceed it.
    private let maxBytes: Int
    private var uploads: [UInt64: (body: [UInt8], usedAt: Instant)] = [:] {
        didSet { memory.hold(uploads.values.reduce(0) { $0 + $1.body.count }, in: pool) }
    }
    /// The parts may be Raft's, so they displace the requests of clients instead of being refused for them.
    private let pool: BufferPool
    private var memory: Reservation = Reservation()

    init(maxBytes: Int, pool: BufferPool = BufferPool()) {
        self.maxBytes = maxBytes
        self.pool = pool
    }

    /// Stores a part other than the last. Returns false if it is out of order, or does not fit.
    package func append(_ request: Request, at now: Instant) -> Bool {
        guard let part = Self.part(of: request), var body = takeBody(before: part) else { return false }
        let total: Int = uploads.values.reduce(body.count + request.body.count) { $0 + $1.body.count }
        // The first part of a further request is rejected, so that those that have begun can finish.
        let limit: Int = uploads.isEmpty || part.offset > 0 ? max(maxBytes, Self.maxBodyBytes) : maxBytes
        guard total <= limit, uploads.count < Self.maxCount else { return false }
        body += request.body
        uploads[part.upload] = (body, now)
        return true
    }

    package static func isLastPart(_ request: Request) -> Bool {
        request.body.count == RequestPart.bytes && request.field(RequestPart.header) != nil
            && !isEarlierPart(request)
    }

    package static func isEarlierPart(_ request: Request) -> Bool {
        request.path.elementsEqual(RequestPart.path.utf8)
    }

    /// Returns the whole request; nil if its earlier parts are missing.
    package func complete(_ request: Request) -> Request? {
        guard let part = Self.part(of: request), part.offset > 0, var body = takeBody(before: part) else {
            return nil
        }
        body += request.body
        var whole: Request = request
        whole.body = body
        return whole
    }

    func expire(at now: Instant) {
        if !uploads.isEmpty { uploads = uploads.filter { now - $0.value.usedAt < Self.timeout } }
    }

    private static func part(of request: Request) -> RequestPart? {
        request.fieldText(RequestPart.header).flatMap { RequestPart(field: $0) }
    }

    private func takeBody(before part: RequestPart) -> [UInt8]? {
        let body: [UInt8] = uploads.removeValue(forKey: part.upload)?.body ?? []
        return body.count == part.offset ? body : nil
    }
}
