import HTTP
import JSON
import Store
import Testing

@Suite struct ServiceTests {
    private let node = TestNode()
    private let web = #"{"Name":"web","Tags":["a"],"Check":{"TTL":"9s","Status":"passing"}}"#

    @Test func `hosts with equal IDs do not touch each other's instances`() {
        node.put("agent/service/register", web)
        node.send(.put, "agent/service/register", web, from: "192.0.2.2")
        #expect(Set(node.get("health/service/WEB").column("Node", "ID") ?? []).count == 2)
        #expect((1...2).map { _ in node.put("agent/service/deregister/web").status } == [200, 404])
        #expect(
            node.put("agent/check/fail/service:web").status == 404 && node.get("agent/services").text == "{}")
        #expect(node.get("health/service/web?passing").column("Node", "Address") == ["192.0.2.2"])
    }

    @Test func `cached responses follow their parameters and the state`() {
        node.put("agent/service/register", web)
        func counts() -> [Int?] {
            ["", "passing", "tag=A", "tag=b", "node-meta=A"].map {
                node.get("health/service/web?\($0)").json.elements?.count
            }
        }
        #expect(counts() == [1, 1, 1, 0, 0])
        node.put("agent/check/warn/service:web")
        #expect(counts() == [1, 0, 1, 0, 0])
    }

    @Test(arguments: ["check/fail/service:web", "check/deregister/service:web", "service/deregister/web"])
    func `a session ends with its check, even if it is renewed`(cause: String) throws {
        node.put("agent/service/register", web)
        let body = #"{"TTL":"10s","ServiceChecks":[{"ID":"service:web"}]}"#
        let id = try node.session(body)
        for (path, sessions) in [("check/warn/service:web", [id]), (cause, [])] {
            node.put("agent/\(path)")
            node.put("session/renew/\(id)")
            node.fireTimers(of: 1)
            #expect(node.get("session/list").column("ID") == sessions)
        }
        #expect(node.put("session/create", body).text.contains("service:web"))
    }

    @Test(arguments: [
        ("service", #"{"Name":"web","Check":{"TTL":"9s"}}"#),
        ("service", #"{"Name":"web","Check":{"TTL":"90s","Timeout":"90s"}}"#),
        ("check", #"{"ID":"service:web","Name":"c","ServiceID":"web","TTL":"9s"}"#),
    ])
    func `a repeated registration keeps the status and sessions, and restarts the TTL`(
        kind: String, body: String
    ) throws {
        var version: UInt64? { node.keyspace.instances(of: "web").first?.checks.first?.version }
        node.put("agent/service/register", web)
        let (id, first) = (try node.session(#"{"ServiceChecks":[{"ID":"service:web"}]}"#), version)
        #expect(node.put("agent/\(kind)/register", body).status == 200)
        node.fireTimers(of: 1)
        #expect(node.get("health/checks/web").column("Status") == ["passing"] && version != first)
        #expect(node.get("session/list").column("ID") == [id])
    }

    @Test func `a native instance is deregistered under the node that the catalog lists`() {
        func register(_ service: String) {
            let action = RegisterInstance {
                ($0.instance.service, $0.instance.id, $0.instance.address) = (service, "a", "10.0.0.5")
            }
            node.apply(.act(action))
        }
        func deregister(on host: String) -> Int? {
            node.put("catalog/deregister", #"{"Node":"\#(host)","ServiceID":"a"}"#).status
        }
        register("web")
        #expect(deregister(on: "10.0.0.6") == 200)
        #expect(node.get("catalog/service/web").column("Node") == ["10.0.0.5"])
        #expect(deregister(on: "10.0.0.5") == 200 && node.get("catalog/service/web").text == "[]")
        ["web", "db"].forEach(register)
        #expect(deregister(on: "10.0.0.5") == 409 && node.keyspace.services().count == 2)
        #expect(deregister(on: "10.0.0.6") == 200 && node.keyspace.services().count == 2)
    }

    @Test func `a metadata filter without a value matches an empty value`() {
        node.put("catalog/register", #"{"Node":"db","Address":"192.0.2.9","NodeMeta":{"spot":""}}"#)
        #expect(node.get("catalog/nodes?node-meta=spot").column("Node") == ["db"])
    }

    @Test func `the catalog holds hosts without agents`() {
        let host = #""Node":"db","Address":"192.0.2.9","NodeMeta":{"rack":"1"}"#
        node.put("catalog/register", #"{\#(host),"Service":{"Service":"sql"},"Check":{"Name":"disk"}}"#)
        node.put(
            "catalog/register", #"{\#(host),"Check":{"Name":"up","ServiceID":"sql","Status":"passing"}}"#)
        #expect(node.get("catalog/nodes").column("Node") == ["db", "n1"])
        #expect(node.get("health/node/db").column("CheckID") == ["disk", "up"])
        #expect(node.get("catalog/services?node-meta=rack:1").text == #"{"sql":[]}"#)
        #expect(node.get("catalog/node/db").json["Services"]?.members?.map(\.name) == ["sql"])
        #expect(node.put("catalog/deregister", #"{"Node":"db","ServiceID":"none"}"#).text == "true")
        node.put("catalog/deregister", #"{"Node":"db"}"#)
        #expect(node.get("catalog/node/db").text == "null")
    }
}
