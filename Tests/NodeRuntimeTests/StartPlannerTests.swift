import Primitives
import Testing

@testable import NodeServices
@testable import NodeSettings

@Suite struct StartPlannerTests {
    private static func url(_ name: String) -> String { "http://\(name):1" }

    private func configuration(_ name: String, cluster: [String]? = nil, join: [String] = [])
        -> NodeConfiguration
    {
        var configuration = NodeConfiguration(
            name: name, listen: "127.0.0.1:1", dataDirectory: "/d",
            members: (cluster ?? [name]).map { ($0, Self.url($0)) })
        configuration.joinURLs = join.map(Self.url)
        return configuration
    }

    private func view(of node: String, _ members: [String: UInt64], cluster: ClusterID = ClusterID(7))
        -> ClusterView
    {
        ClusterView(
            node: node, cluster: cluster, clusterName: "parley",
            members: members.map { .init(id: NodeID($0.value), name: $0.key, url: Self.url($0.key)) },
            isCurrent: true)
    }

    private func plan(
        _ configuration: NodeConfiguration, _ views: [ClusterView], callers: [String] = [],
        others: PeerProbeResult = .unreachable("refused")
    ) throws -> StartPlan {
        let cluster = try views.first?.cluster ?? MemberList(configuration).cluster
        let callers = callers.map { Seed(url: Self.url($0), source: .caller(cluster)) }
        return try StartPlanner(configuration).plan(callers: callers) { url in
            views.first { Self.url($0.node) == url }.map { .view($0) } ?? others
        }
    }

    private func waits(_ plan: StartPlan) -> Bool { if case .wait = plan { true } else { false } }

    @Test func `an unprotected node beyond loopback enters a cluster, but starts none`() throws {
        var node: NodeConfiguration = configuration("a", cluster: ["a", "b"])
        node.listen = ":1"
        #expect(waits(try plan(node, [])))
        let listed: MemberList = try MemberList(node)
        let running: ClusterView = view(of: "b", ["a": listed.localID.rawValue], cluster: listed.cluster)
        #expect(try plan(node, [running]) == .asConfigured)
        node.allowsInsecure = true
        #expect(try plan(node, []) == .asConfigured)
    }

    @Test func `without a running cluster only founders start`() throws {
        #expect(try plan(configuration("a"), []) == .asConfigured)
        #expect(try plan(configuration("a", join: ["a"]), []) == .asConfigured)
        #expect(try plan(configuration("a", cluster: ["a", "b"], join: ["b"]), []) == .asConfigured)
        #expect(waits(try plan(configuration("a", join: ["a", "b"]), [])))
    }

    @Test func `a founder keeps its original ID only while the cluster still lists it`() throws {
        let founder = configuration("a", cluster: ["a", "b"])
        let cluster = try MemberList(founder).cluster
        #expect(try plan(founder, [view(of: "b", ["a": 1, "b": 2], cluster: cluster)]) == .asConfigured)
        #expect(try plan(founder, [view(of: "b", [:], cluster: cluster)]) == .asConfigured)
        #expect(
            try plan(founder, [view(of: "b", ["a": 3, "b": 2], cluster: cluster)])
                == .rejoin(as: NodeID(3), from: Self.url("b")))
        #expect(
            try plan(founder, [view(of: "b", ["b": 2], cluster: cluster)])
                == .join(through: [Self.url("b")], replacing: nil))
    }

    @Test func `contact from a peer is enough to rejoin, but never to join`() throws {
        let rejoin = StartPlan.rejoin(as: NodeID(4), from: Self.url("c"))
        for node in [configuration("a"), configuration("a", join: ["gone"])] {
            #expect(try plan(node, [view(of: "c", ["a": 4, "c": 5])], callers: ["c"]) == rejoin)
        }
        #expect(try plan(configuration("a"), [view(of: "c", ["c": 5])], callers: ["c"]) == .asConfigured)
    }

    @Test func `a sole founder does not bootstrap while peers of its cluster contact it`() throws {
        var leaderless = view(of: "b", ["a": 1, "b": 2])
        leaderless.isCurrent = false
        #expect(waits(try plan(configuration("a"), [leaderless], callers: ["b"])))
        #expect(waits(try plan(configuration("a"), [], callers: ["b"], others: .unsupported)))
    }

    @Test func `a node at a host's URL waits until it knows who responds there`() throws {
        let node = configuration("a", join: ["b"])
        var cluster = view(of: "b", ["b": 2])
        cluster.members.append(.init(id: NodeID(3), name: "old", url: Self.url("a"), isDisposable: true))
        #expect(waits(try plan(node, [cluster])))
        #expect(
            try plan(node, [cluster], others: .ownProcess)
                == .join(through: [Self.url("b")], replacing: nil, reusesURL: true))
    }

    @Test func `another cluster at a listed address is ignored`() throws {
        let founder = configuration("a", cluster: ["a", "b"])
        var other = view(of: "b", ["a": 1, "b": 2])
        other.clusterName = "staging"
        #expect(try plan(founder, [other]) == .asConfigured)
        #expect(try plan(configuration("a"), [other], callers: ["b"]) == .asConfigured)
        #expect(try plan(founder, [], others: .view(view(of: "x", ["x": 1]))) == .asConfigured)
    }

    @Test func `a member's id is not taken over from another address`() throws {
        let node = configuration("a", join: ["b"])
        var cluster = view(of: "b", ["b": 2])
        cluster.members.append(.init(id: NodeID(3), name: "a", url: Self.url("elsewhere")))
        let through = [Self.url("b")]
        #expect(try plan(node, [cluster]) == .join(through: through, replacing: "a"))
        #expect(
            try plan(node, [cluster], others: .view(view(of: "a", [:])))
                == .join(through: through, replacing: nil))
        #expect(try plan(node, [cluster], others: .ownProcess) == .rejoin(as: NodeID(3), from: through[0]))
    }

    @Test func `the state is copied from the leader`() throws {
        let leader = view(of: "c", ["a": 1, "b": 2, "c": 3])
        var follower = leader
        (follower.node, follower.leaderURL) = ("b", Self.url("c"))
        #expect(
            try plan(configuration("a", join: ["b"]), [follower, leader])
                == .rejoin(as: NodeID(1), from: Self.url("c")))
        #expect(
            try plan(configuration("d", join: ["b"]), [follower, leader])
                == .join(through: [Self.url("c"), Self.url("b")], replacing: nil))
    }

    @Test func `a node sends a join request to a peer that runs an earlier release`() throws {
        #expect(
            try plan(configuration("a", join: ["b"]), [], others: .unsupported)
                == .join(through: [Self.url("b")], replacing: nil))
    }

    @Test func `with authentication on, a node asks to join only if told it is not a member`() throws {
        let joiner = configuration("a", join: ["b"])
        #expect(try plan(joiner, [], others: .notMember) == .join(through: [Self.url("b")], replacing: nil))
        #expect(waits(try plan(joiner, [], others: .refused("no delivery"))))
        #expect(waits(try plan(configuration("a"), [], callers: ["b"], others: .refused("no delivery"))))
    }

    @Test func `a member is replaced unless it still responds at its address`() throws {
        var view = view(of: "b", ["a": 1, "b": 2])
        view.members = view.members.map {
            .init(id: $0.id, name: $0.name, url: $0.name == "a" ? "http://old:1" : $0.url)
        }
        #expect(
            try plan(configuration("a", join: ["b"]), [view], others: .sameName)
                == .join(through: [Self.url("b")], replacing: nil))
        #expect(
            try plan(configuration("a", join: ["b"]), [view], others: .notMember)
                == .join(through: [Self.url("b")], replacing: "a"))
    }

    @Test func `a cluster view round-trips through its encoding`() {
        var view = view(of: "b", ["a": 1, "b": .max], cluster: ClusterID(.max))
        (view.appliedIndex, view.checkpointIndex, view.checkpointTerm) = (LogIndex(9), LogIndex(8), Term(2))
        view.leaderURL = Self.url("a")
        #expect(ClusterView(decoding: view.encode()) == view)
        #expect(ClusterView(decoding: Array(#"{"code":"no_such_route"}"#.utf8)) == nil)
    }
}
