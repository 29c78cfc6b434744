// What is known of the requests that clients wait for, for the metrics and the record of who asked for what.
import API
import HTTP
import HTTPServer
import Primitives
import Store

/// A request that was understood and has no answer yet.
final class RequestUnderWay {
    var asked: AuditedRequest
    let visitor: Visitor
    let began: Instant
    /// Who sent it, or says so, if that is known.
    var who: Principal?
    /// What a write is called.
    var id: RequestID?
    /// Whether its answer has begun, or its client is gone.
    fileprivate(set) var hasEnded = false
    fileprivate var generation: UInt32 = 0
    /// The request without its body, while authentication is off: its credentials count once it is enabled.
    private(set) var head: Request?
    /// The further permissions that the response needs then, because it was begun without a filter.
    var unfilteredNeeds: [Need] = []

    init(asked: AuditedRequest, visitor: Visitor, began: Instant) {
        (self.asked, self.visitor, self.began) = (asked, visitor, began)
    }

    func keepHead(of request: Request) {
        head = request
        head?.body = []
    }
}

/// The request under way on each connection, by slot: this is looked at twice for every request.
final class RequestsUnderWay {
    private var bySlot: [RequestUnderWay?] = []

    /// The request under way on a connection.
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

    /// Notes who sent a request.
    func note(_ who: Principal, on handle: RequestHandle) { last(on: handle)?.who = who }

    /// Notes what a write is called.
    func note(_ id: RequestID, on handle: RequestHandle) { last(on: handle)?.id = id }

    /// Its answer has begun, or its client is gone.
    func end(_ handle: RequestHandle) -> RequestUnderWay? {
        let request = self[handle]
        request?.hasEnded = true
        return request
    }
}
