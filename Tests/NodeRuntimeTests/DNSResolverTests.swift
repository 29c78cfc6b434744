import Platform
import Primitives
import Testing

@testable import NodeRuntime
@testable import NodeSettings

@Suite(.timeLimit(.minutes(1))) struct DNSResolverTests {
    private struct Found: Sendable, Equatable {
        var peer: UInt64
        var first: String?
    }

    @Test func `every peer is resolved, and an unaccepted report is repeated`() throws {
        let found = try Mailbox<Found>(capacity: 2)
        let descriptors = ["127.0.0.1:1", "localhost:2", "nobody.invalid:3"]
        let peers = descriptors.enumerated().map { index, host in
            MemberList.Member(id: NodeID(UInt64(index)), name: "n\(index)", url: "http://\(host)")
        }
        let finder = try DNSResolver(for: peers) { peer, index, addresses in
            #expect(index == descriptors[Int(peer.rawValue)])
            // The report for the host name is never accepted, so it is repeated.
            return found.post(Found(peer: peer.rawValue, first: addresses.first?.description))
                && index != descriptors[1]
        }
        defer { finder.stop() }
        var seen: [Found] = []
        while seen.count < 3 {
            var batch: [Found] = []
            found.wait(until: Clock.now() + .seconds(10), into: &batch)
            guard !batch.isEmpty else { break }
            seen += batch
        }
        #expect(seen.filter { $0 == Found(peer: 0, first: "127.0.0.1:1") }.count == 1)
        #expect(seen.filter { $0 == Found(peer: 1, first: "127.0.0.1:2") }.count == 2)
        #expect(seen.count == 3)
    }
}
