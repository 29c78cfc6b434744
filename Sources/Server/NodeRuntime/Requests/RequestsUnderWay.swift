// Information about the client requests in flight, for metrics and the audit log.
import API
import HTTP
import HTTPServer
import Primitives
import Store

/// A parsed request that has no response yet.
final class RequestUnderWay {
    var asked: AuditedRequest
    let visitor: Visitor
    let began: Instant
    /// The claimed or authenticated sender, if known.
    var who: Principal?
    /// The request ID of a write.
    var id: RequestID?
    /// Whether its response has started or its client has disconnected.
    fileprivate(set) var hasEnded = false
    fileprivate var generation: UInt32 = 0
    /// The request without its body, kept while authentication is off, so that its credentials can be checked
    /// once it is enabled.
    private(set) var head: Request?
    /// The additional permissions that the response then requires, because it started without a filter.
    var unfilteredNeeds: [Need] = []

    init(asked: AuditedRequest, visitor: Visitor, began: Instant) {
        (self.asked, self.visitor, self.began) = (asked, visitor, began)
    }

    func keepHead(of request: Request) {
        head = request
        head?.body = []
    }
}

/// The request in flight on each connection. An array by slot, because it is accessed twice for every
/// request.
final class RequestsUnderWay {
    private var bySlot: [RequestUnderWay?] = []

    /// The request in flight on a connection.
    subscript(handle: RequestHandle) -> RequestUnderWay? {
        last(on: handle).flatMap { $0.hasEnded ? nil : $0 }
    }

    /// The request with this handle, even if its response has begun: that may be a stream that goes on.
    func last(on handle: RequestHandle) -> RequestUnderWay? {
        let slot = Int(handle.slot)
        guard slot < bySlot.count, let request = bySlot[slot], request.generation == handle.generation else {
            return nil
        }
        return request
    }

    func begin(_ request: RequestUnderWay, on handle: RequestHandle) {
        let slot = Int(handle.slot)
        while bySlot.count <= slot { bySlot.append(nil) }
        request.generation = handle.generation
        bySlot[slot] = request
    }

    /// The last request of each slot, with its connection, which may be closed by now.
    var all: [(RequestHandle, RequestUnderWay)] {
        bySlot.enumerated().compactMap { slot, request in
            request.map { (RequestHandle(slot: UInt32(slot), generation: $0.generation), $0) }
        }
    }

    /// Records a request's sender.
    func note(_ who: Principal, on handle: RequestHandle) { last(on: handle)?.who = who }

    /// Records a write's request ID.
    func note(_ id: RequestID, on handle: RequestHandle) { last(on: handle)?.id = id }

    /// Ends and returns a connection's request, when its response starts or its client disconnects.
    func end(_ handle: RequestHandle) -> RequestUnderWay? {
        let request = self[handle]
        request?.hasEnded = true
        return request
    }
}
