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
struct RequestsUnderWay {
    private var bySlot: [RequestUnderWay?] = []

    /// The request under way on a connection.
    subscript(connection: ConnectionID) -> RequestUnderWay? {
        last(on: connection).flatMap { $0.hasEnded ? nil : $0 }
    }

    /// The last request on a connection, whose answer may be a stream that goes on.
    func last(on connection: ConnectionID) -> RequestUnderWay? {
        let slot = Int(connection.slot)
        return slot < bySlot.count ? bySlot[slot] : nil
    }

    mutating func begin(_ request: RequestUnderWay, on connection: ConnectionID) {
        let slot = Int(connection.slot)
        while bySlot.count <= slot { bySlot.append(nil) }
        request.generation = connection.generation
        bySlot[slot] = request
    }

    /// The last request of each slot, with its connection, which may be closed by now.
    var all: [(ConnectionID, RequestUnderWay)] {
        bySlot.enumerated().compactMap { slot, request in
            request.map { (ConnectionID(slot: UInt32(slot), generation: $0.generation), $0) }
        }
    }

    /// Notes who sent a request.
    func note(_ who: Principal, on connection: ConnectionID) { last(on: connection)?.who = who }

    /// Notes what a write is called.
    func note(_ id: RequestID, on connection: ConnectionID) { last(on: connection)?.id = id }

    /// Its answer has begun, or its client is gone.
    func end(_ connection: ConnectionID) -> RequestUnderWay? {
        let request = self[connection]
        request?.hasEnded = true
        return request
    }
}
