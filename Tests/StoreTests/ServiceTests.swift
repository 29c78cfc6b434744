import Primitives
import Testing

@testable import Store

private func registration(
    _ service: String = "web", _ id: String = "a", _ change: (inout ServiceInstance) -> Void = { _ in }
) -> RegisterInstance {
    RegisterInstance {
        ($0.instance.service, $0.instance.id, $0.instance.address) = (service, id, "10.0.0.1")
        $0.instance.checks = [HealthCheck { ($0.id, $0.status) = ("ttl", .passing) }]
        change(&$0.instance)
    }
}

@Suite struct ServiceTests {
    private var store = TimedStore()
    private static let key = InstanceKey(service: "web", id: "a")

    @discardableResult private mutating func run(_ action: some Action) -> ServiceRejection? {
        guard case .rejected(.coordination(.service(let reason))) = store.apply(Operation.act(action)) else {
            return nil
        }
        return reason
    }

    private var index: UInt64 { store.keyspace.serviceIndex("web") }
    private var instance: ServiceInstance? { store.keyspace.instance(Self.key) }

    @Test mutating func `a service's index moves with its visible changes only`() {
        let empty = index
        run(registration("Web"))
        let registered = index
        store.changed = []
        run(registration("Web"))
        run(UpdateCheck { $0.selector = .key(Self.key) })
        run(registration("db"))
        #expect(registered > empty && index == registered && !store.changed.contains(.service("web")))
        run(UpdateCheck { ($0.selector, $0.status) = (.key(Self.key), .warning) })
        let warned = index
        #expect(warned > registered)
        run(DeregisterInstance { $0.selector = .key(Self.key) })
        #expect(index > warned)
        #expect(store.keyspace.revision == Keyspace().revision)
    }

    @Test mutating func `summaries follow the instances, and removal frees every row`() throws {
        run(registration { ($0.node, $0.tags) = ("h", ["x", "y", "x", ""]) })
        run(registration("web", "b") { ($0.node, $0.tags, $0.checks[0].id) = ("h", ["y"], "b") })
        run(registration { ($0.node, $0.tags, $0.checks[0].status) = ("h", ["z"], .critical) })
        let copy = try store.keyspace.restored()
        #expect(copy.digest == store.keyspace.digest && copy.memoryUsage[.services] > 0)
        #expect(copy.tags(ofService: "WEB") == ["y", "z"])
        #expect(copy.service("web")?.counts.critical == 1 && copy.registry.counts.total == 2)
        run(DeregisterNode { $0.node = "h" })
        #expect(store.keyspace.memoryUsage[.services] == 0 && store.keyspace.registry.counts.total == 0)
    }

    @Test mutating func `a mistyped IPv4 address is not taken for a host name`() {
        for address in [
            "10.0.0.256", "10.0.0", "10..0.1", "80", "010.0.0.1", "1:2:3", "fd00::1:", "a..b", "1::2::3",
            "::12345", "::1.2",
        ] {
            let rejection = run(registration { $0.address = address })
            #expect(rejection != nil && instance == nil)
        }
    }

    @Test mutating func `IDs count per node`() {
        for node in ["h1", "h2"] { run(registration { $0.node = node }) }
        let elsewhere = run(UpdateCheck { $0.selector = .check("ttl", node: "h3") })
        #expect(elsewhere == .checkNotFound("ttl"))
        let duplicate = run(registration("web", "b") { $0.node = "h1" })
        #expect(duplicate == .invalid("the check ID 'ttl' is in use on this node"))
        run(registration("db") { $0.node = "h1" })
        #expect(store.keyspace.instances(of: "web").map(\.node) == ["h2"])
        run(DeregisterInstance { $0.selector = .id("a", node: "h2") })
        #expect(store.keyspace.services().map(\.name) == ["db"])
    }

    @Test mutating func `a repeated registration can keep added checks, their status and maintenance`() {
        run(registration { $0.checks[0].status = .warning })
        run(PutCheck { ($0.selector, $0.check.id) = (.key(Self.key), "added") })
        run(SetMaintenance { ($0.selector, $0.reason) = (.key(Self.key), "upgrade") })
        var again = registration()
        (again.keepsOtherChecks, again.keepsStatus) = (true, true)
        run(again)
        #expect(
            instance?.checks.map(\.status) == [.critical, .warning] && instance?.maintenance == "upgrade")
        run(RemoveCheck { ($0.selector, $0.check) = (.key(Self.key), "ttl") })
        #expect(instance?.checks.map(\.id) == ["added"])
    }

    @Test(arguments: [(HealthStatus.passing, false), (.critical, true)])
    mutating func `a repeated registration restarts a probe only if it is critical`(
        status: HealthStatus, restarts: Bool
    ) throws {
        let probed = registration {
            ($0.checks[0].definition.kind, $0.checks[0].definition.target) = (.tcp, "10.0.0.1:80")
            ($0.checks[0].status, $0.checks[0].definition.deregisterAfter) = (status, 60_000)
        }
        run(probed)
        let first = try #require(instance)
        run(probed)
        #expect((instance?.checks[0].version != first.checks[0].version) == restarts)
        #expect(instance?.modifyIndex == first.modifyIndex)
    }

    @Test(arguments: ["::", "::1", "FD00::", "1:2:3:4:5:6:7:8", "::ffff:10.0.0.1", "db.example.", "0.0.0.0"])
    func `well-formed addresses are accepted`(text: String) { #expect(CheckTarget.isHost(text)) }

    @Test(arguments: ["-", "a.-b", String(repeating: "a", count: 64)])
    func `malformed labels are rejected`(text: String) { #expect(!CheckTarget.isHost(text)) }

    @Test mutating func `a listing counts the tags that each check repeats`() {
        run(
            registration {
                $0.tags = [String(repeating: "x", count: 1_000)]
                $0.checks = (1...16).map { number in HealthCheck { $0.id = "\(number)" } }
            })
        #expect(store.keyspace.allInstances(maxBytes: 16_000) == nil)
        #expect(store.keyspace.allInstances(maxBytes: 32_000)?.count == 1)
    }

    @Test mutating func `a verdict is void in another term or after a newer registration`() throws {
        func removal(of version: UInt64, term: UInt64) -> RecordVerdicts {
            let verdict = CheckVerdict { ($0.instance, $0.version) = (Self.key, version) }
            return RecordVerdicts { ($0.term, $0.verdicts) = (Term(term), [verdict]) }
        }
        run(registration())
        let first = try #require(instance).checks[0].version
        run(removal(of: first, term: 2))
        #expect(instance != nil)
        run(registration())
        run(removal(of: first, term: 1))
        let second = try #require(instance).checks[0].version
        run(removal(of: second, term: 1))
        #expect(instance == nil)
    }

    @Test mutating func `a restore moves every index`() {
        run(registration())
        let before = index
        store.keyspace.advanceCounters { $0 + 1_000 }
        #expect(index > before + 900 && store.keyspace.serviceIndex("absent") == index)
    }

    @Test mutating func `invalid registrations change nothing`() {
        let invalid = [
            registration("a..b"), registration("-a"), registration("web", "a\0b"),
            registration { $0.address = "host:80" }, registration { $0.tags = ["a\0"] },
            registration { $0.checks += $0.checks }, registration { $0.checks[0].definition.interval = 0 },
            registration { $0.checks[0].definition.headers = [NamedValue("A", "b\r\nC: d")] },
            registration { $0.meta = [NamedValue("a", String(repeating: "x", count: 1 << 16))] },
        ]
        for action in invalid {
            let rejection = run(action)
            #expect(rejection != nil && store.keyspace.coordination.resourceRowCount == 0)
        }
    }

    @Test func `targets are parsed strictly`() {
        let cases: [(CheckDefinition.Kind, String, String?)] = [
            (.http, "https://a.test/x?y=@", "a.test"), (.http, "http://[::1]", "::1"),
            (.tcp, "[::1]:80", "::1"),
            (.http, "ftp://a", nil), (.http, "http://u@a", nil), (.http, "http://a/ b", nil),
            (.http, "http://", nil), (.tcp, "a", nil), (.tcp, "a:0", nil), (.tcp, "a:80/x", nil),
            (.grpc, "a:80/x.Y", "a"), (.grpc, "a/x", nil), (.grpc, "a:80?x", nil), (.http, "http://a:", nil),
        ]
        for (kind, target, host) in cases {
            let check = CheckDefinition { ($0.kind, $0.target) = (kind, target) }
            #expect(CheckTarget.host(of: check) == host, "\(target)")
        }
    }

    @Test func `grants on services ignore case`() {
        let grant = Grant(.read, to: "services:Web*")
        #expect(grant?.resource == "services:web*")
    }
}
