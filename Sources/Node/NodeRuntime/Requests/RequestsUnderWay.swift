// What is known of the requests that clients wait for, for the metrics and the record of who asked for what.
import API
import HTTPServer
import Primitives
import Store

/// A request that was understood and has no answer yet.
struct RequestUnderWay {
    let asked: AuditedRequest
    let visitor: Visitor
    let began: Instant
    /// Who sent it, or says so, if that is known.
    var who: Principal?
    /// What a write is called.
    var id: RequestID?
    /// Whether its answer has begun, or its client is gone.
    fileprivate(set) var hasEnded = false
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
        bySlot[slot] = request
    }

    /// Notes who sent a request.
    mutating func note(_ who: Principal, on connection: ConnectionID) {
        if Int(connection.slot) < bySlot.count { bySlot[Int(connection.slot)]?.who = who }
    }

    /// Notes what a write is called.
    mutating func note(_ id: RequestID, on connection: ConnectionID) {
        if Int(connection.slot) < bySlot.count { bySlot[Int(connection.slot)]?.id = id }
    }

    /// Its answer has begun, or its client is gone.
    mutating func end(_ connection: ConnectionID) -> RequestUnderWay? {
        let slot = Int(connection.slot)
        guard slot < bySlot.count, bySlot[slot]?.hasEnded == false else { return nil }
        bySlot[slot]?.hasEnded = true
        return bySlot[slot]
    }
}
