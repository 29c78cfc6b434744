import Primitives
import Security
import Testing

@testable import NodeSettings

@Suite struct StartupWarningTests {
    private let plain = NodeConfiguration(name: "n1", listen: ":7071", dataDirectory: "data", members: [])

    @Test func `a maximum level below the level of the data causes a warning`() {
        var configuration = plain
        configuration.maxFormatLevel = .oldestServed
        #expect(configuration.warnings(dataLevel: .first, memberURL: "http://n1:7071").isEmpty)
        let warnings = configuration.warnings(dataLevel: .newest, memberURL: "http://n1:7071")
        #expect(warnings.map { $0.hasPrefix("--max-level 5 ") } == [true])
    }

    @Test func `an https member URL without a certificate causes a warning`() {
        var configuration = plain
        let warnings = configuration.warnings(dataLevel: .newest, memberURL: "https://n1:7071")
        #expect(warnings.map { $0.contains("--tls-cert") } == [true])
        configuration.tls = TLSFiles(certificate: "n1.crt", key: "n1.key")
        #expect(configuration.warnings(dataLevel: .newest, memberURL: "https://n1:7071").isEmpty)
    }
}
