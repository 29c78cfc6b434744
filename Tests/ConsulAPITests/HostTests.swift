import Admission
import ConsulAPI
import HTTP
import JSON
import Primitives
import Store
import Testing

extension TestNode {
    /// Sends a request through localhost on the machine of `n1` or `n2`.
    @discardableResult fileprivate func local(
        _ machine: Int, _ method: HTTP.Method, _ path: String, _ body: String = ""
    ) -> Exchange {
        clusterNodes = (1...2).map { ConsulMember(name: "n\($0)", host: "10.0.0.\($0)", port: 7071) }
        clusterNodes[machine - 1].isLocal = true
        return send(method, path, body, from: "127.0.0.1")
    }

    fileprivate var passingHosts: [String]? {
        self.get("health/service/web?passing").column("Node", "Address")
    }
}

@Suite struct HostTests {
    private let node: TestNode = TestNode()
    private let old: TestNode = TestNode(level: FormatLevel(3))
    private let web: String = #"{"Name":"web","Check":{"TTL":"9s","Status":"passing"}}"#
    private let disk: String = #"{"Name":"disk","TTL":"9s"}"#

    @Test func `a local client belongs to its machine, also through another node`() {
        for machine in 1...2 { node.local(machine, .put, "agent/service/register", web) }
        #expect(node.passingHosts == ["10.0.0.1", "10.0.0.2"])
        #expect(node.local(2, .get, "catalog/service/web?near=_agent").column("Node") == ["n2", "n1"])
        node.send(.put, "agent/service/deregister/web", from: "10.0.0.1")
        #expect(node.passingHosts == ["10.0.0.2"] && node.local(1, .get, "agent/services").text == "{}")
    }

    @Test func `an instance under an address keeps working, and moves to its host's name`() {
        node.put("agent/service/register", web)
        node.hostNames["192.0.2.1"] = "mq1"
        #expect(node.put("agent/check/pass/service:web").status == 200)
        #expect(node.get("catalog/service/web").column("Node") == ["192.0.2.1"])
        node.put("agent/service/register", web)
        #expect(
            node.get("catalog/service/web").column("Node") == ["mq1"] && node.passingHosts == ["192.0.2.1"])
        node.hostNames = [:]
        node.now = node.now + .seconds(10)
        #expect(node.put("agent/check/pass/service:web").status == 200)
    }

    @Test func `a host takes no name of a node or of another host`() {
        node.clusterNodes = [ConsulMember(name: "n1", host: "10.0.0.1", port: 7071)]
        node.put("catalog/register", #"{"Node":"db","Address":"192.0.2.9"}"#)
        for (index, name) in ["mq1", "mq1", "N1", "db", "localhost"].enumerated() {
            node.hostNames["192.0.2.\(index)"] = name
            node.send(.put, "agent/service/register", web, from: "192.0.2.\(index)")
        }
        #expect(node.get("catalog/service/web").column("Node") == (1...4).map { "192.0.2.\($0)" } + ["mq1"])
    }

    @Test func `only calls that need the name wait for its lookup`() {
        node.put("agent/service/register", web)
        node.isResolving = true
        func waits(_ path: String) -> Bool {
            let request = Request(method: .put, target: "/v1/" + path, body: [])
            return node.server.awaitsHostName(
                ConsulCall(
                    request, ConsulRequest(request, datacenter: "dc1", parsesBody: false),
                    from: ClientInfo(address: "192.0.2.1"), on: Exchange(), to: node))
        }
        #expect(["agent/service/register", "session/create", "agent/check/pass/other"].allSatisfy(waits))
        #expect(!["agent/check/pass/service:web", "kv/a", "session/renew/a"].contains(where: waits))
    }

    @Test func `an instance from before an upgrade keeps working, and moves with its session`() {
        old.send(.put, "agent/service/register", web, from: "127.0.0.1")
        old.apply(.coordinate(.agree(.newest)))
        old.local(1, .put, "session/create", #"{"Checks":["service:web"]}"#)
        #expect(old.local(1, .put, "agent/check/pass/service:web").status == 200)
        #expect(old.passingHosts == ["127.0.0.1"] && old.local(1, .get, "agent/service/web").status == 200)
        old.local(1, .put, "agent/service/register", web)
        old.fireTimers(of: 1)
        #expect(old.passingHosts == ["10.0.0.1"] && old.get("session/list").column("Node") == ["n1"])
        old.local(1, .put, "agent/check/fail/service:web")
        old.fireTimers(of: 1)
        #expect(old.get("session/list").text == "[]")
    }

    @Test func `maintenance after an upgrade takes out only the machine's own instances`() {
        for id in 1...2 {
            let body: String = #"{"Name":"web","ID":"\#(id)","Address":"10.0.0.\#(id)"}"#
            old.send(.put, "agent/service/register", body, from: "127.0.0.1")
        }
        old.send(.put, "agent/check/register", disk, from: "127.0.0.1")
        old.apply(.coordinate(.agree(.newest)))
        old.local(1, .put, "agent/maintenance?enable=true")
        #expect(old.get("health/service/web?passing").column("Service", "ID") == ["2"])
        #expect(old.local(1, .get, "agent/services").json.members?.map(\.name) == ["1"])
    }

    @Test func `a machine keeps its instances when its node is removed`() {
        node.local(2, .put, "agent/service/register", web)
        node.clusterNodes.removeLast()
        #expect(node.send(.put, "agent/check/pass/service:web", from: "10.0.0.2").status == 200)
        node.send(.put, "agent/service/register", web, from: "10.0.0.2")
        #expect(node.passingHosts == ["10.0.0.2"])
    }

    @Test func `a host stays in maintenance when a node joins on it`() {
        node.send(.put, "agent/maintenance?enable=true", from: "10.0.0.2")
        node.local(2, .put, "agent/service/register", web)
        #expect(node.passingHosts == [])
        node.local(2, .put, "agent/maintenance?enable=false")
        #expect(node.passingHosts == ["10.0.0.2"])
    }

    @Test func `localhost in the check of a host without a node is that host`() {
        node.put("agent/service/register", #"{"Name":"web","Check":{"TCP":"localhost:80","Interval":"9s"}}"#)
        #expect(node.keyspace.instances(of: "web").first?.checks.first?.definition.target == "192.0.2.1:80")
    }

    @Test func `agent and cached reads outlast a leader without a quorum`() {
        node.readFailure = .noLeader
        #expect(
            ["agent/services", "catalog/nodes?cached", "catalog/nodes"].map { node.get($0).status } == [
                200, 200, 500,
            ])
    }

    @Test func `the caller's agent is among the members`() throws {
        node.clusterNodes = node.members
        let agent = try #require(node.send(.get, "agent/self", from: "::1").json["Member"])
        #expect(node.send(.get, "agent/members", from: "::1").json == .array([agent]))
    }

    @Test func `a host's check from before an upgrade takes effect with it`() {
        old.put("agent/service/register", web)
        old.put("agent/check/register", disk)
        #expect(old.passingHosts == ["192.0.2.1"])
        old.apply(.coordinate(.agree(.newest)))
        #expect(old.passingHosts == [])
    }

    @Test(arguments: [
        ("maintenance?enable=true", "maintenance?enable=false", "maintenance"),
        ("check/register", "check/pass/disk", "critical"),
    ])
    func `a failed host takes out its instances`(failure: String, repair: String, summary: String) {
        node.put("agent/service/register", web)
        let query: Exchange = node.get("health/service/web?index=\(node.get("health/service/web").index)")
        node.put("agent/\(failure)", disk)
        node.put("agent/service/register", #"{"Name":"later"}"#)
        #expect(query.json[0]?["Checks"]?[1]?["Status"]?.string == "critical")
        #expect(node.passingHosts == [] && node.keyspace.registry.counts.critical == 2)
        let health: Exchange = node.get("agent/health/service/id/web?format=text")
        #expect(health.status == 503 && health.text == summary)
        for _ in 1...2 { #expect(node.put("agent/\(repair)").status == 200) }
        #expect(node.get("agent/health/service/name/web").column("AggregatedStatus") == ["passing"])
        node.put("agent/maintenance?enable=true")
        node.put("catalog/deregister", #"{"Node":"192.0.2.1"}"#)
        #expect(node.keyspace.registry.counts == HealthCounts())
    }

    @Test func `a refused catalog registration changes nothing`() {
        let host: String = #""Node":"db","Address":"192.0.2.9""#
        node.put("catalog/register", #"{\#(host),"Service":{"Service":"sql"}}"#)
        let before: RegistrySummary = node.keyspace.registry
        let checks: String = #"[{"Name":"a","ServiceID":"sql"},{"Name":"b","ServiceID":"none"}]"#
        #expect(node.put("catalog/register", #"{\#(host),"Checks":\#(checks)}"#).status == 404)
        #expect(node.keyspace.registry == before)
    }

    @Test func `a stored wildcard address is not published`() {
        var action: RegisterInstance = RegisterInstance()
        action.instance.service = "web"
        action.instance.id = "a"
        action.instance.address = "::"
        old.apply(.act(action))
        #expect(old.passingHosts == [""] && old.keyspace.instances(of: "web").map(\.effectiveAddress) == [""])
    }

    @Test func `the catalog has the caller's host and its tagged addresses`() {
        let path: String = "catalog/node-services/192.0.2.1"
        #expect(node.get(path).json["Services"] == .array([]))
        let tagged: String = #""TaggedAddresses":{"grpc":{"Address":"grpc://h:9","Port":9}}"#
        node.put("agent/service/register", #"{"Name":"user.rpc",\#(tagged)}"#)
        #expect(node.get(path).text.contains(tagged))
    }
}
