import Primitives
import Testing

@Suite struct FilterTests {
    private static let samples: [(String, String)] = [
        ("Service.Connect.Native == false and Node.TaggedAddresses.x != y", "ab"),
        ("Service.Port == 80", "a"), ("v1.2 in Service.Tags", "a"),
        (#"Service.Tags not contains "v1.2""#, "b"),
        (#"Service.Meta["env"] != `prod-12`"#, "b"), ("env in Service.Meta", "a"),
        ("od in Service.Meta.env", "a"),
        ("Service.Tags is not empty", "a"), ("Checks.Status != passing", "b"),
        ("Checks.Status==passing", "ab"),
        ("Service.ID == b or Service.ID == a and Service.Port == 1", "b"),
        (" not (Service.ID == a or Service.ID == b) ", ""),
        (#"Service.Meta.env matches `^(dev|pr[n-p]d)-\d{1,2}$`"#, "a"),
        (#"Service.Meta.env matches "^prod-\\d?$""#, ""), ("Service.ID not matches `(?i)A+.*`", "b"),
    ]

    private let node: TestNode = TestNode()

    init() {
        node.put(
            "agent/service/register",
            #"{"Name":"s","ID":"a","Port":80,"Tags":["v1.2"],"Meta":{"env":"prod-12"}}"#)
        node.put("agent/service/register", #"{"Name":"s","ID":"b","Check":{"TTL":"9s"}}"#)
    }

    private func query(_ filter: some Sequence<UInt8>) -> Exchange {
        node.get(
            "health/service/s?filter=" + filter.map { "%" + hexadecimal(UInt64($0), digits: 2) }.joined())
    }

    @Test func `a filter selects instances`() {
        for (filter, ids) in Self.samples {
            #expect(query(filter.utf8).column("Service", "ID")?.joined() == ids, "\(filter)")
        }
    }

    @Test func `a bad filter is refused with its cause`() {
        let nested: String = String(repeating: "(", count: 4_000)
        let cases: [(String, String)] = [
            ("Service.Prot == 1", "Service.Prot"), ("Service.Port == x", "type"), ("Service.ID", "operator"),
            (#"Service.ID == "a\"#, "string"), (nested, "nested"), (nested + nested + nested, "8192"),
            (String(repeating: "not ", count: 99), "nested"), ("Service.ID matches `\(nested)`", "nested"),
            ("Service.ID matches `(a{999}){999}`", "too large"),
        ]
        for (filter, cause) in cases {
            let exchange: Exchange = query(filter.utf8)
            #expect(exchange.status == 400 && exchange.text.contains(cause), "\(exchange.text)")
        }
    }

    @Test func `a pattern does not backtrack`() {
        node.put("agent/service/register", #"{"Name":"s","ID":"\#(String(repeating: "a", count: 200))"}"#)
        #expect(query("Service.ID matches `(a*)*c`".utf8).text == "[]")
    }

    @Test func `mutated filters are served or refused`() {
        var random: SeededRandom = SeededRandom(seed: 1)
        func draw(_ bound: Int) -> Int { Int(random.next(below: UInt64(bound))) }
        let symbols: [UInt8] = Array(#"()[]{}*+?|^$\"`.,-09 "#.utf8) + [0, 0xc3, 0xff]
        var statuses: Set<Int?> = []
        for _ in 0..<3_000 {
            var text: [UInt8] = Array(Self.samples[draw(Self.samples.count)].0.utf8)
            for _ in 0...draw(3) {
                let start: Int = draw(text.count + 1)
                let piece: [UInt8] =
                    draw(3) == 0 ? Array(text.suffix(draw(9))) : [symbols[draw(symbols.count)]]
                text.replaceSubrange(start..<min(text.count, start + draw(3)), with: piece)
            }
            statuses.insert(query(text).status)
        }
        #expect(statuses == [200, 400])
    }
}
