import Platform
import Primitives
import Testing

@testable import NodeRuntime

@Suite(.timeLimit(.minutes(1))) struct AddressFinderTests {
    private struct Found: Sendable, Equatable {
        var peer: UInt64
        var first: String?
    }

    @Test func `every peer is found, and a report that was not taken is repeated`() throws {
        let found = try Mailbox<Found>(capacity: 2)
        let places = ["127.0.0.1:1", "localhost:2", "nobody.invalid:3"]
        let peers = places.enumerated().map { place, host in
            Roster.Member(id: NodeID(UInt64(place)), name: "n\(place)", url: "http://\(host)")
        }
        let finder = try AddressFinder(for: peers) { peer, place, addresses in
            #expect(place == places[Int(peer.rawValue)])
            // The report for the host name is never accepted, so it is repeated.
            return found.post(Found(peer: peer.rawValue, first: addresses.first?.description))
                && place != places[1]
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
