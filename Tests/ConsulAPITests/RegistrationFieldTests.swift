import ConsulAPI
import HTTP
import JSON
import Primitives
import Store
import Testing

/// The fields of Consul 1.12's registrations.
@Suite struct RegistrationFieldTests {
    private let node = TestNode()

    private static func service(_ field: String) -> String { #"{"Name":"web",\#(field)}"# }
    private static func check(_ field: String) -> String {
        service(#""Check":{"HTTP":"http://a.test/","Interval":"1s","FailuresBeforeCritical":3,\#(field)}"#)
    }

    @Test(arguments: [
        service(#""ID":"a","Tags":["t"],"Port":1,"Address":"a.test","EnableTagOverride":true"#),
        service(#""Meta":{"a":"b"},"Weights":{"Passing":2},"TaggedAddresses":{"wan":{"Port":1}}"#),
        service(#""Kind":"typical","Namespace":"default","Partition":"default","Connect":{}"#),
        service(#""Checks":[{"TTL":"1s"},{"GRPC":"a:1","GRPCUseTLS":true,"Interval":"1s"}]"#),
        check(#""CheckID":"c","Name":"c","Notes":"n","Status":"passing","OutputMaxSize":4096"#),
        check(#""Method":"post","Header":{"A":["b"]},"Body":"b","DisableRedirects":true,"Timeout":"1s""#),
        check(#""TLSServerName":"b","TLSSkipVerify":true,"DeregisterCriticalServiceAfter":"1h""#),
        check(#""SuccessBeforePassing":2,"FailuresBeforeWarning":3"#),
    ])
    func `ordinary fields are accepted`(body: String) {
        #expect(node.put("agent/service/register", body).text == "")
    }

    @Test(arguments: [
        #"{"Name":"Order Service"}"#, service(#""Tags":["\#(String(repeating: "t", count: 2_000))"]"#),
        check(#""FailuresBeforeWarning":1"#),
    ])
    func `so are spaces, long tags and a warning threshold`(body: String) {
        #expect(node.put("agent/service/register", body).status == 200)
    }

    @Test func `the others are refused by name`() {
        for name in ["Kind", "Proxy", "Connect", "SocketPath", "Token", "Namespace", "Partition"] {
            #expect(node.put("agent/service/register", Self.service(#""\#(name)":"x""#)).text.contains(name))
        }
        for name in [
            "Args", "DockerContainerID", "Shell", "H2PING", "H2PingUseTLS", "AliasNode", "AliasService",
        ] {
            #expect(node.put("agent/service/register", Self.check(#""\#(name)":"x""#)).text.contains(name))
        }
    }

    @Test func `a password moves from the URL to a header`() throws {
        node.put("agent/service/register", Self.check(#""http":"http://me:p%40ss@a.test:81/x@y""#))
        let check = try #require(node.keyspace.instances(of: "web").first?.checks.first?.definition)
        #expect(check.target == "http://a.test:81/x@y")
        #expect(check.headers == [NamedValue("Authorization", "Basic bWU6cEBzcw==")])
    }

    @Test func `a catalog check's definition is shown but not run`() {
        let check = #"{"Name":"c","Definition":{"TCP":"db:1","Interval":"2s"}}"#
        node.put("catalog/register", #"{"Node":"db","Address":"db","Check":\#(check)}"#)
        #expect(node.get("health/node/db").column("Definition", "TCP") == ["db:1"])
        #expect(node.keyspace.instances(onNode: "db").flatMap(\.checks).map(\.definition.isActive) == [false])
    }
}
