import Primitives
import Testing

@testable import ConsulAPI

@Suite final class ServiceZoneTests {
    private static let ipv6: [UInt8] = [0xfd] + repeatElement(0, count: 14) + [1]
    private var zone = ServiceZone(
        domains: ["parley", "consul.", "DC1.consul"].compactMap(DomainName.init), datacenter: "east", seed: 1)

    private func lookUp(_ subject: ServiceZone.Subject, _ namespace: String?) -> ServiceZone.Lookup {
        func instance(_ address: [UInt8], port: UInt16 = 80, _ tags: String...) -> ServiceZone.Instance {
            .init(host: .address(address), port: port, weight: 3, tags: tags)
        }
        guard case .service(let service) = subject else {
            return .instances(subject == .node("host.lan") ? [instance([10, 0, 0, 9])] : [])
        }
        switch (service, namespace) {
        case ("api.shop", nil), ("blue.web", nil), ("admin.web", nil), ("open.secret", nil):
            return .instances([instance([10, 0, 0, 2], "v1.2"), instance([10, 0, 0, 3])])
        case ("shop", nil): return .emptyNonTerminal
        case ("late", nil): return .unavailable(reason: "not caught up")
        case ("web", nil):
            return .instances([
                instance([10, 0, 0, 1], "Blue", "v1.2"), instance([10, 0, 0, 1], port: 81),
                instance(Self.ipv6),
            ])
        case ("cart", "orders"): return .instances([instance([10, 0, 0, 1])])
        case ("db", nil):
            return .instances([.init(host: .name(DomainName("db.test")!), port: 1, weight: 1, tags: [])])
        case ("alias", nil), ("loop", nil):
            let name = DomainName(service == "loop" ? "loop.service.parley" : "web.service.parley")!
            return .instances([.init(host: .name(name), port: 1, weight: 1, tags: [])])
        case ("secret", _): return .hidden(reason: "not published")
        default:
            return .instances(
                (0..<(Int(service) ?? 0)).map { instance([10, 1, UInt8($0 >> 8), UInt8($0 & 255)]) })
        }
    }

    private func ask(_ message: [UInt8], tcp: Bool = false) throws -> Reply {
        let query = try #require(DNSQuery(message[...], isOverTCP: tcp))
        return try Reply(zone.respond(to: query, lookUp: lookUp).encoded(for: query))
    }

    @Test func `an address that names another service is resolved once`() throws {
        let loop = RecordData.alias(DomainName("loop.service.parley")!)
        for (name, answer) in [("alias", .address([10, 0, 0, 1])), ("loop", loop)] {
            let request = try #require(DNSQuery(query("\(name).service.parley")[...], isOverTCP: false))
            let response = zone.respond(to: request, lookUp: lookUp)
            #expect(response.answers == [answer])
        }
    }

    @Test func `a response has these bytes, and keeps the case of the question`() throws {
        let request = query("wEb.SERVICE.Parley")
        let header: [UInt8] = [0x12, 0x34, 0x85, 0, 0, 1, 0, 1, 0, 0, 0, 0]
        let expected: [UInt8] =
            header + request[12...] + [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 10, 0, 0, 1]
        #expect(try ask(request).bytes == expected)
    }

    @Test(arguments: [
        ("web.service.consul", 3), ("web.service.dc1.consul", 3), ("_web._tcp.service.parley", 3),
        ("blue.web.service.parley", 1), ("v1.2.web.service.parley", 1), ("_web._blue.service.parley", 1),
        ("cart.service.orders.ns.parley", 1), ("db.service.parley", 1), ("web.service.east.consul", 3),
        ("web.service.east.dc.consul", 3), ("_web._tcp.consul", 3), ("_web._blue.east.consul", 1),
        ("cart.service.orders.ns.east.dc.parley", 1), ("api.shop.service.parley", 2),
        ("v1.2.api.shop.service.parley", 1), ("_api.shop._tcp.service.parley", 2),
        ("admin.web.service.parley", 2),
        ("open.secret.service.parley", 2), ("host.lan.node.parley", 0),
    ])
    func `a name selects instances`(name: String, count: Int) throws {
        #expect(try ask(query(name, .srv)).answers.count == count)
    }

    @Test(arguments: [
        ("parley", 0), ("service.parley", 0), ("_tcp.service.parley", 0), ("addr.parley", 0),
        ("ns.parley", 0),
        ("orders.ns.parley", 0), ("cart.service.orders.ns.parley", 0), ("cart.service.parley", 3),
        ("red.web.service.parley", 3), ("web.parley", 3), ("0a00000g.addr.parley", 3),
        ("secret.service.parley", 3), ("shop.service.parley", 0), ("no.shop.service.parley", 3),
        ("east.parley", 0),
        ("dc.parley", 0), ("node.east.dc.parley", 0), ("web.service.west.parley", 3), ("no.node.parley", 3),
        ("00000000.addr.parley", 3), ("00000000000000000000ffff00000000.addr.parley", 3),
        ("shop._tcp.service.parley", 0), ("2.web.service.parley", 0), ("1.2.web.service.parley", 3),
    ])
    func `a negative answer has the SOA`(name: String, code: Int) throws {
        let reply = try ask(query(name, .aaaa))
        #expect(reply.code == code && reply.answers.isEmpty && !reply.isTruncated)
        #expect(reply.authority.map(\.type) == [.soa] && reply.authority.first?.owner == "parley.")
    }

    @Test func `the zone has an NS record`() throws {
        let reply = try ask(query("parley", .ns))
        #expect(reply.code == 0 && reply.answers.map(\.type) == [.ns])
    }

    @Test func `SRV targets are in the additional section, and resolve by themselves`() throws {
        let reply = try ask(query("web.service.parley", .srv))
        #expect(reply.answers.contains { $0.data.starts(with: [0, 1, 0, 3, 0, 81]) })
        #expect(reply.additional.map(\.data).sorted { $0.count < $1.count } == [[10, 0, 0, 1], Self.ipv6])
        for record in reply.additional {
            #expect(try ask(query(record.owner, record.type ?? .soa)).answers.map(\.data) == [record.data])
        }
    }

    @Test(arguments: [UInt8(0), 0x80]) func `the DO bit is copied`(bit: UInt8) throws {
        var request = query("web.service.parley", payloadSize: 1_232)
        request[request.count - 4] = bit
        #expect(try Array(ask(request).bytes.suffix(4)) == [bit, 0, 0, 0])
    }

    @Test func `a node has an address`() throws {
        #expect(try ask(query("Host.lan.node.east.consul")).answers.map(\.data) == [[10, 0, 0, 9]])
    }

    @Test func `a stale answer shows its age`() throws {
        let request = try #require(
            DNSQuery(query("web.service.parley", payloadSize: 512)[...], isOverTCP: false))
        var response = zone.respond(to: request, lookUp: lookUp)
        response.staleness = "9"
        let reply = try Reply(response.encoded(for: request))
        #expect(reply.answers.count == 1 && reply.additional.last?.data == [0, 15, 0, 3, 0, 3, 57])
    }

    @Test func `the index finds other spellings and longer names`() {
        let index = NameIndex(["A.b.c", "c"])
        #expect(index.spelling(of: "a.b.c") == "A.b.c")
        #expect(["c", "b.c", "b", "a.b.c"].map { index.names(below: $0).count } == [1, 1, 0, 0])
    }

    @Test func `a host name becomes an alias`() throws {
        #expect(try ask(query("db.service.parley")).answers.map(\.type) == [.cname])
    }

    @Test func `each instance comes first in some answers`() throws {
        #expect(try Set((0..<50).map { _ in try ask(query("3.service.parley")).answers[0].data }).count == 3)
    }

    @Test(arguments: [(Int?.none, 512), (0, 512), (1_232, 1_232), (65_535, 4_096)])
    func `a large answer fills a datagram`(payloadSize: Int?, limit: Int) throws {
        for type in [RecordType.a, .srv] {
            let reply = try ask(query("300.service.parley", type, payloadSize: payloadSize))
            #expect(reply.isTruncated == (type == .srv || payloadSize != nil))
            #expect((limit - 40...limit).contains(reply.bytes.count))
            #expect((reply.additional.last?.type == .opt) == (payloadSize != nil))
        }
    }

    @Test func `missing additional records are no truncation`() throws {
        let reply = try ask(query("11.service.parley", .srv))
        #expect(reply.answers.count == 11 && reply.additional.count < 11 && !reply.isTruncated)
    }

    @Test func `TCP carries up to 64 KiB, also beyond the reach of pointers`() throws {
        let reply = try ask(query("600.service.parley", .srv), tcp: true)
        #expect(reply.answers.count == 600 && Set(reply.additional.map(\.owner)).count == 600)
        let larger = try ask(query("5000.service.parley"), tcp: true)
        #expect(larger.isTruncated && larger.bytes.count <= 65_535)
    }

    @Test func `unsupported queries get an error`() throws {
        for name in ["example.test", "", "notparley"] {
            #expect(try ask(query(name, payloadSize: 512)).bytes[2...3] == [0x81, 5])
        }
        #expect(try ask(query("parley", .axfr), tcp: true).code == 5)
        #expect(try ask(query("parley", payloadSize: 512, version: 1)).code == 16)
        #expect(try ask(query("v1.late.service.parley")).code == 2)
        var update = query("parley", .soa)
        update[2] = 5 << 3
        #expect(try ask(update).code == 4)
    }

    @Test func `malformed queries get FORMERR, and responses are ignored`() throws {
        let valid = query("web.service.parley", payloadSize: 512)
        var twoOptions = valid + valid.suffix(11)
        twoOptions[11] = 2
        let pointerLoop: [UInt8] = query("").prefix(12) + [0xc0, 12, 0, 1, 0, 1]
        let long = [String(repeating: "a", count: 64), String(repeating: "a.", count: 128)].map { query($0) }
        let incomplete = (12..<valid.count).map { Array(valid[..<$0]) }
        for message in [twoOptions, pointerLoop, valid + [0]] + long + incomplete {
            #expect(try ask(message).code == 1)
        }
        #expect(DNSQuery(valid[..<11], isOverTCP: false) == nil)
        #expect(DNSQuery(try ask(valid).bytes[...], isOverTCP: false) == nil)
    }

    @Test(arguments: ["", ".", "a..b", ".a", "a b", "é", String(repeating: "a", count: 64)])
    func `invalid host names are rejected`(text: String) { #expect(DomainName(text) == nil) }

    @Test func `mutated queries get a well-formed response within the size limit`() throws {
        var random = SeededRandom(seed: 53)
        let names = ["_web._tcp.service.parley", "0a000001.addr.parley", "a.cart.service.orders.ns.parley"]
        let seeds = names.flatMap { [query($0), query($0, .srv, payloadSize: 600)] }
        var codes: Set<Int> = []
        for round in 0..<10_000 {
            var message = seeds[round % seeds.count]
            for _ in 0...random.next(below: 3) {
                let index = Int(random.next(below: UInt64(message.count)))
                let byte = UInt8(truncatingIfNeeded: random.next())
                switch random.next(below: 6) {
                case 0: message.insert(contentsOf: repeatElement(byte, count: Int(byte) + 1), at: index)
                case 1: message.remove(at: index)
                case 2: message[index] ^= 1 << (byte % 8)
                default: message[index] = byte
                }
            }
            guard let query = DNSQuery(message[...], isOverTCP: false) else { continue }
            let reply = try ask(message)
            try #require(reply.bytes.count <= query.maxResponseBytes && reply.bytes[..<2] == message[..<2])
            codes.insert(reply.code)
        }
        #expect(codes == [0, 1, 3, 4, 5, 16])
    }
}
