import Testing
import Transport

@testable import NodeServices

@Suite struct RequestHandleTests {
    private let connection = ConnectionID(slot: 3, generation: 1)

    @Test func `a late response cannot reach the next request on the connection`() {
        var table = RequestHandleTable()
        let first = table.open(on: connection)
        table.finish(first)
        #expect(table.openConnection(of: first) == nil && table.connection(of: first) == connection)
        let second = table.open(on: connection)
        table.finish(first)
        #expect(table.connection(of: first) == nil && table.openConnection(of: second) == connection)
    }

    @Test func `a request's generation wraps`() {
        var table = RequestHandleTable()
        _ = table.open(on: connection)
        table.entries[3]?.generation = .max - 1
        let last = table.open(on: connection)
        #expect(last.generation == .max && RequestHandle(rawValue: last.rawValue) == last)
        let next = table.open(on: connection)
        #expect(table.connection(of: last) == nil && table.openConnection(of: next) == connection)
    }

    @Test func `the generation of a channel's stream wraps`() {
        var table = StreamTable()
        let channel = ServerChannel(connection: nil, peer: connection, info: ConnectionInfo())
        let stream = ChannelStream(on: channel, response: OutgoingStream(number: 1), isRelayed: false)
        _ = table.insert(stream) { 0 }
        let last = ConnectionID(slot: 0, generation: .max)
        stream.id = last
        table.remove(stream)
        let next = table.insert(stream) { 1 }
        #expect(next.slot == 0 && table[last] == nil && table[next] === stream)
    }

    @Test func `a new connection in the same slot does not revive old handles`() {
        var table = RequestHandleTable()
        let old = table.open(on: connection)
        let successor = ConnectionID(slot: 3, generation: 2)
        #expect(table.latestHandle(on: successor) == nil)
        let new = table.open(on: successor)
        #expect(table.openConnection(of: old) == nil && table.latestHandle(on: connection) == nil)
        #expect(table.latestHandle(on: successor) == new && RequestHandle(rawValue: new.rawValue) == new)
    }
}
