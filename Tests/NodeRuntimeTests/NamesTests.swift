import API
import Admission
import Clocks
import HTTP
import Primitives
import Replication
import Store
import Testing

@testable import NodeRuntime
@testable import NodeServices
@testable import NodeSettings
@testable import ReplicaRuntime

@Suite struct RosterTests {
    private let three = [
        (name: "b", url: "http://h2:2"), (name: "a", url: "http://h1:1/"), (name: "c", url: "http://[::1]:3"),
    ]

    private func memberList(
        _ members: [(name: String, url: String)], own: String = "a", cluster: String = "parley"
    ) throws(StartError) -> MemberList {
        var configuration = NodeConfiguration(
            name: own, listen: ":1", dataDirectory: "data", members: members)
        configuration.clusterName = cluster
        return try MemberList(configuration)
    }

    private func rejection(_ members: [(name: String, url: String)], own: String = "a") -> String {
        do {
            _ = try memberList(members, own: own)
            return "accepted"
        } catch {
            guard case .usage(let reason) = error else { return "\(error)" }
            return reason
        }
    }

    @Test func `an unreachable member is tried alternately at its announced and listed URLs`() throws {
        var memberList = try memberList(three)
        let (b, now) = (NodeID(2), Instant.zero + .seconds(9))
        #expect(memberList.switchURL(b, at: now) == nil)
        memberList.announce("http://h2:2/", for: b)
        #expect(memberList.switchURL(b, at: now) == nil, "it says nothing new")
        memberList.announce("http://h9:9", for: b)
        memberList.announce("ftp://h8", for: NodeID(3))
        #expect(
            memberList.switchURL(b, at: now) == "http://h9:9" && memberList.member(b)?.url == "http://h9:9")
        #expect(memberList.switchURL(b, at: now) == nil, "it gets some time to answer there")
        #expect(memberList.switchURL(b, at: now + .seconds(1)) == "http://h2:2")
        #expect(memberList.switchURL(NodeID(3), at: now) == nil)
    }

    @Test func `the list follows the agreed membership and its URLs`() throws {
        var memberList = try memberList(three)
        var agreed = memberList.members.map { ClusterMember(id: $0.id, name: $0.name, url: $0.url) }
        #expect(memberList.update(agreed).isEmpty)
        agreed.removeFirst(2)
        agreed[0].url = "http://h3:3"
        agreed.append(ClusterMember(id: NodeID(4), name: "d", url: "http://h4:4"))
        #expect(memberList.update(agreed).map(\.url) == ["http://h3:3"])
        #expect(memberList.members.map(\.name) == ["c", "d"] && memberList.member(NodeID(1)) == nil)
        #expect(memberList.member(named: "d")?.url == "http://h4:4")
    }

    @Test func `member IDs are assigned in name order, regardless of list order`() throws {
        let memberList = try memberList(three, own: "b")
        #expect(memberList.members.map(\.name) == ["a", "b", "c"])
        #expect(memberList.members.map(\.id) == [NodeID(1), NodeID(2), NodeID(3)])
        #expect(memberList.members.map(\.url) == ["http://h1:1", "http://h2:2", "http://[::1]:3"])
        #expect(memberList.localID == NodeID(2))
        #expect(memberList.localMember.name == "b")
        #expect(memberList.peers.map(\.name) == ["a", "c"])
        #expect(memberList.member(NodeID(3))?.name == "c")
        #expect(memberList.member(named: "c")?.id == NodeID(3))
        #expect(memberList.member(NodeID(4)) == nil && memberList.member(named: "d") == nil)
    }

    @Test func `the cluster ID depends only on the cluster name and the member names`() throws {
        let known = try memberList(three).cluster
        #expect(try memberList(three.reversed(), own: "c").cluster == known)
        let moved = three.map { (name: $0.name, url: "http://other-\($0.name):9") }
        #expect(try memberList(moved).cluster == known)
        #expect(try memberList(three, cluster: "other").cluster != known)
        #expect(try memberList(Array(three.dropLast())).cluster != known)
        #expect(try memberList(three + [(name: "d", url: "http://h4:4")]).cluster != known)
    }

    @Test func `clients get a member's advertised URL, and peers use the listed one`() throws {
        var memberList = try memberList(three)
        memberList.advertise("https://api.example/a", for: NodeID(2))
        memberList.advertise("http://[::1]:3", for: NodeID(3))
        #expect(
            memberList.members.map(\.clientURL) == ["http://h1:1", "https://api.example/a", "http://[::1]:3"])
        #expect(memberList.members.map(\.url) == ["http://h1:1", "http://h2:2", "http://[::1]:3"])
        #expect(memberList.members[2].advertisedURL == nil, "it is what the list says")
        memberList.advertise(nil, for: NodeID(2))
        #expect(memberList.members[1].clientURL == "http://h2:2")
        for unfit in [
            "", "h:1", "http://h:1\r\nSet-Cookie: a", "http://h 1",
            "http://" + String(repeating: "h", count: 600),
        ] {
            #expect(!MemberList.isValidClientURL(unfit.utf8))
        }
        var configuration = NodeConfiguration(name: "a", listen: ":1", dataDirectory: "data", members: three)
        configuration.advertise = "http://outside:80"
        #expect(try MemberList(configuration).localMember.clientURL == "http://outside:80")
    }

    @Test func `a list that is empty, lacks the local node or has duplicates is rejected`() {
        #expect(rejection([]) == "the cluster has no members")
        #expect(rejection(three, own: "x") == "node 'x' is not a member of the cluster (a, b, c)")
        #expect(rejection(three + [(name: "b", url: "http://h9:9")]) == "the cluster names 'b' twice")
        #expect(
            rejection(three + [(name: "d", url: "http://h2:2/")])
                == "members 'b' and 'd' have the same URL http://h2:2")
    }

    @Test(arguments: ["", "a b", "a/b", "ä", "a\n", String(repeating: "x", count: 65)])
    func `a member name that is not URL-safe or is too long is rejected`(name: String) {
        #expect(rejection([(name: name, url: "http://h:1")], own: name).contains("is not a valid name"))
    }

    @Test(arguments: [
        "", "h:1", "https://h", "http://h", "http://:1", "http://h:0", "http://h:65536", "http://h:+80",
        "http://h:1/path", "http://h:1?x", "http://user@h:1", "http://h h:1", "http://h\n:1", "http://hé:1",
        "http://h:", "ftp://h:1",
    ])
    func `an invalid peer URL is rejected`(url: String) {
        #expect(rejection([(name: "a", url: url)]).contains("is not a URL of the form"))
    }

    @Test(arguments: [
        "http://h:1", "https://h:1", "http://h:65535//", "http://127.0.0.1:80", "http://a-b.example:7070",
    ])
    func `a peer URL with a host and a port is accepted`(url: String) {
        #expect(rejection([(name: "a", url: url)]) == "accepted")
    }
}

@Suite struct ByteRangeTests {
    @Test(
        arguments: [
            ("bytes=0-0", 0, 1), ("bytes=0-1023", 0, 1024), ("bytes=7-", 7, 4 << 20), ("bytes=5-5", 5, 1),
            ("bytes=0-99999999999", 0, 4 << 20), ("bytes=10-18446744073709551615", 10, 4 << 20),
            ("bytes=0-18446744073709551615", 0, 4 << 20), ("bytes=18446744073709551615-", .max, 4 << 20),
        ] as [(String, UInt64, UInt64)])
    func `a single byte range is parsed and capped at the limit`(field: String, first: UInt64, count: UInt64)
        throws
    {
        let range = try #require(ByteRange(field))
        #expect(range.first == first && range.count == count)
    }

    @Test(arguments: [
        "", "bytes", "bytes=", "bytes=-", "bytes=-5", "bytes=5", "bytes=6-5", "bytes=0-1,3-4", "bytes= 0-1",
        "bytes=0-1 ", "bytes=a-b", "bytes=+1-2", "bytes=1-+2", "items=0-1", "bytes=18446744073709551616-",
        "-",
    ])
    func `malformed, suffix and multiple byte ranges are rejected`(field: String) {
        #expect(ByteRange(field) == nil)
    }

    @Test func `a missing Range header yields no range`() { #expect(ByteRange(nil) == nil) }
}

@Suite struct RequestIDTests {
    @Test func `request IDs are unique across nodes even when the clock does not advance`() {
        var random = SeededRandom(seed: 1)
        var seen: Set<RequestID> = []
        for _ in 0..<20 {
            var ids = RequestIDGenerator(seed: random.next())
            for _ in 0..<5_000 { seen.insert(ids.next(at: WallTime(milliseconds: 1_700_000_000_000))) }
        }
        #expect(seen.count == 100_000)
    }

    @Test func `later request IDs sort after earlier ones`() {
        var ids = RequestIDGenerator(seed: .max)
        var last = ids.next(at: WallTime(milliseconds: 1))
        for time in 2...100 as ClosedRange<Int64> {
            let id = ids.next(at: WallTime(milliseconds: time))
            #expect(id.high > last.high)
            last = id
        }
    }
}

@Suite struct RequestTableTests {
    @Test func `each pending request gets a unique token and can be removed once`() {
        var table = RequestTable()
        let importing = { (slot: UInt32) -> PendingRequest in
            .importing(
                PendingRequest.ImportState(
                    handle: handle(slot), ticket: Ticket(client: ClientInfo(address: "")),
                    plan: Self.emptyImport, deadline: .never,
                    requestID: RequestID(high: 0, low: 0)))
        }
        #expect(table.isEmpty)
        let tokens = (1...3).map { table.insert(importing($0)) }
        #expect(Set(tokens).count == 3 && table.count == 3)
        guard case .importing(let found) = table.remove(tokens[1]) else {
            Issue.record("nothing found")
            return
        }
        #expect(found.handle == handle(2))
        #expect(table.remove(tokens[1]) == nil)
        #expect(table.count == 2)
        #expect(!tokens.contains(table.insert(importing(4))))
    }

    private static let emptyImport: ImportPlan = {
        let api = HTTPAPI(
            settings: HTTPAPI.Settings(
                nodeName: "n", advertisedURL: "http://n:1", clusterName: "c", version: "0")
        )
        let line = Array(#"{"key":"a","value":"b"}"#.utf8)
        let fields = [
            (name: "Host", value: "n:1"), (name: "Content-Type", value: "application/x-ndjson"),
            (name: "Content-Length", value: "\(line.count)"),
        ]
        guard
            case .importLines(let plan) = api.plan(
                for: .init(method: .post, target: "/kv", fields: fields, body: line))
        else { preconditionFailure("not an import") }
        return plan
    }()
}
