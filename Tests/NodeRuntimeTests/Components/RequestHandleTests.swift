import HTTPServer
import Testing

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
