import HTTP
import Primitives
import Store
import Testing
import Transport

@testable import NodeServices

@Suite struct RelayMessageTests {
    private let bytes = RelayMessage(
        cluster: ClusterID(7), recipient: NodeID(2), id: .init(process: 3, number: 4),
        content: .init(
            request: Request(
                method: .put, target: "/kv/a%2F?ttl=1s", fields: [("If-Match", "\"1\"")], body: [0, 255]),
            group: GroupID(5), accessVersion: 6, client: ConnectionInfo(address: "10.0.0.9"))
    ).encode()

    @Test func `a relayed request arrives unchanged`() throws {
        let content = try #require(try RelayMessage(decoding: bytes).content)
        #expect(
            content.request.path == Array("/kv/a%2F".utf8) && content.request.query == Array("ttl=1s".utf8))
        #expect(content.request.fieldText("if-match") == "\"1\"" && content.request.body == [0, 255])
        #expect(
            content.client.address == "10.0.0.9" && content.group == GroupID(5) && content.accessVersion == 6)
    }

    @Test func `only a message with a write's ID needs the new format`() throws {
        var content = try #require(try RelayMessage(decoding: bytes).content)
        content.write = .init(id: RequestID(high: 1, low: 2), stamp: WriteStamp(session: 3, sequence: 4))
        let extended = RelayMessage(
            cluster: ClusterID(7), recipient: NodeID(2), id: .init(process: 3, number: 4), content: content,
            isMonitored: true
        ).encode()
        let decoded = try RelayMessage(decoding: extended)
        #expect(decoded.isMonitored && decoded.content?.write == content.write)
        #expect(bytes[0] == 1 && extended[0] == 2)
    }

    @Test func `a truncated message is never a request`() {
        for count in 0..<bytes.count {
            #expect((try? RelayMessage(decoding: Array(bytes[..<count])))?.content == nil)
        }
    }
}
