import ConsulAPI
import HTTP
import JSON
import Primitives
import Store
import Testing

@Suite struct HostLivenessTests {
    private let node = TestNode()
    private let web = #"{"Name":"web"}"#

    init() {
        node.clusterNodes = (1...2).map {
            var member = ConsulMember(name: "n\($0)", host: "n\($0).test", port: 7071)
            member.resolvedAddress = "192.0.2.\($0)"
            return member
        }
    }

    private var passing: [String]? { node.get("health/service/web?passing").column("Node", "Node") }

    private func fail(_ hosts: [String], members: [String] = ["n1", "n2"], term: UInt64 = 1) {
        var action = SetFailedHosts()
        action.term = Term(term)
        action.failed = hosts
        action.members = members
        node.apply(.act(action))
        node.fireTimers(of: 1)
        node.server.deliver()
    }

    @Test func `a failed host's instances are critical until it returns, and go when it is removed`() {
        for id in 1...2 { node.send(.put, "agent/service/register", web, from: "192.0.2.\(id)") }
        fail(["n1"], term: 2)
        #expect(passing == ["n1", "n2"])
        fail(["n1"])
        #expect(passing == ["n2"] && node.get("health/state/critical").column("CheckID") == ["serfHealth"])
        fail([])
        #expect(passing == ["n1", "n2"])
        fail(["n1"])
        fail([], members: ["n2"])
        #expect(node.get("catalog/service/web").column("Node") == ["n2"])
    }

    @Test func `a session ends with its host unless it names other checks`() throws {
        for body in ["", #"{"Checks":["serfHealth"]}"#] { _ = try node.session(body) }
        let kept = try [#"{"Checks":[]}"#, #"{"NodeChecks":[]}"#, #"{"Node":"n2"}"#].map(node.session)
        fail(["n1"])
        #expect(node.get("session/list").column("ID")?.sorted() == kept.sorted() && node.warnings.isEmpty)
        #expect(node.get("session/info/\(kept[0])").text.contains(#""NodeChecks":[]"#))
        #expect(node.send(.put, "session/create", #"{"Node":"n1"}"#, from: "192.0.2.2").status == 400)
        _ = try node.session(#"{"Node":"elsewhere"}"#)
        #expect(node.warnings.count == 1)
    }

    @Test func `a failure wakes the queries for the cluster's own service`() {
        let path = "health/service/consul?passing"
        let query = node.get("\(path)&index=\(node.get(path).index)")
        #expect(query.status == nil)
        fail(["n1"])
        #expect(query.text == "[]")
    }

    @Test func `containers with the same address belong to their machines`() {
        for machine in 0...1 {
            for index in 0...1 { node.clusterNodes[index].isLocal = index == machine }
            node.send(.put, "agent/service/register", web, from: "172.17.0.2")
        }
        #expect(passing == ["n1", "n2"])
        node.send(.put, "agent/service/deregister/web", from: "172.17.0.9")
        #expect(passing == ["n1"])
    }
}
