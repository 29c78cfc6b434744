import Primitives
import Store
import Testing

@testable import ConsulAPI

@Suite struct CheckDefinitionTests {
    private func parse(_ members: String) throws -> CheckDefinition {
        let fields = try RequestObject(body: Array(#"{"Name":"c","Interval":"1s",\#(members)}"#.utf8))
        return try HealthCheck(agent: fields, host: "fd00::1").definition
    }

    @Test(arguments: [
        (#""HTTP":"http://[192.0.2.1]:9998/health""#, "http://192.0.2.1:9998/health"),
        (#""HTTP":"http://0.0.0.0:4646/v1""#, "http://[fd00::1]:4646/v1"), (#""TCP":":80""#, "[fd00::1]:80"),
        (#""GRPC":"[::1]:80/a.B""#, "[::1]:80/a.B"),
    ])
    func `the targets of Go's clients are accepted`(members: String, target: String) throws {
        let check = try parse(members)
        #expect(check.target == target && check.validationError == nil)
    }

    @Test func `redirects are followed unless they are disabled`() throws {
        let http = #""HTTP":"https://a.test/""#
        #expect(try parse(http).options.followsRedirects)
        #expect(try !parse(http + #","DisableRedirects":true"#).options.followsRedirects)
    }

    @Test func `contradictory and malformed definitions are rejected`() throws {
        #expect(throws: ConsulError.self) { try parse(#""TCP":"a:1","GRPC":"a:1""#) }
        for members in [
            #""HTTP":"http://""#, #""GRPC":"a""#, #""TCP":"a:1","TLSServerName":"a/b""#,
            #""HTTP":"http://a","Method":"HEAD","Body":"x""#,
        ] {
            #expect(try parse(members).validationError != nil)
        }
    }
}
