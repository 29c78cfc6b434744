import ArgumentParser
import CLISupport
import NodeSettings
import Primitives
import Synchronization
import Testing

@testable import parley

private let options = CommandOption.all(of: Serve.self)
private let minimal = ["PARLEY_NAME": "n1", "PARLEY_DATA_DIR": "d"]

/// Reads all settings of a node, as `parley serve` does.
@discardableResult
private func configure(_ environment: Environment) throws -> NodeConfiguration {
    let command = try Serve.parse([])
    _ = try command.logging.processSettings(environment)
    return try command.configuration(environment)
}

private func environment(_ variables: [String: String]) -> Environment {
    Environment { variables[$0] ?? minimal[$0] }
}

/// These tests are generated from the options of `parley serve`, so they cover new ones.
@Suite struct NodeSettingsTests {
    @Test func `the serve command's options are discovered`() {
        #expect(options.count > 25)
        #expect(options.filter(\.isFlag).map(\.variable).contains("PARLEY_ALLOW_INSECURE"))
    }

    @Test func `every option's environment variable is read`() throws {
        let read = Mutex<Set<String>>([])
        try configure(
            Environment { name in
                read.withLock { _ = $0.insert(name) }
                return name == "PARLEY_BACKUP_TO" ? "backups" : minimal[name]
            })
        #expect(Set(options.map(\.variable)).subtracting(read.withLock { $0 }) == [])
    }

    @Test(arguments: options.filter(\.isFlag).map(\.variable))
    func `every flag's environment variable is parsed as a boolean`(variable: String) {
        let error = #expect(throws: CommandFailure.self) { try configure(environment([variable: "maybe"])) }
        #expect(error?.code == .usage && error?.message.contains(variable) == true)
    }

    @Test(arguments: [
        (true, ["true", "1", "yes", "on", "TRUE", "On", "true\r"]),
        (false, ["false", "0", "no", "off", "False", "NO", "false ", ""]),
    ])
    func `common spellings of true and false are accepted`(expected: Bool, texts: [String]) throws {
        for text in texts {
            let variables = environment(
                ["PARLEY_ALLOW_INSECURE": text, "PARLEY_ENABLE_FAULTS": text, "PARLEY_EXIT_WITH_STDIN": text])
            let configuration = try configure(variables)
            #expect(configuration.allowsInsecure == expected && configuration.enablesFaults == expected)
            #expect(try Serve.parse([]).logging.processSettings(variables).exitsWithStdin == expected)
        }
    }

    @Test func `every empty variable is reported`() throws {
        let command = try Serve.parse([])
        #expect(command.warnings(environment([:])) == [])
        let warnings = command.warnings(Environment { _ in "" })
        for option in options { #expect(warnings.contains { $0.contains("\(option.variable) is empty") }) }
    }

    @Test(arguments: [
        ("PARLEY_BACKUP_EVERY", "1h"), ("PARLEY_BACKUP_KEEP", "3"), ("PARLEY_BACKUP_INCREMENTAL_EVERY", "1s"),
        ("PARLEY_BACKUP_TO", ""),
    ])
    func `a node that would write none of the requested backups does not start`(name: String, value: String) {
        let error = #expect(throws: CommandFailure.self) { try configure(environment([name: value])) }
        #expect(error?.code == .usage && error?.message.contains("PARLEY_BACKUP_TO") == true)
    }

    @Test(arguments: [("PARLEY_DATA_DIR", "d\r", "line end")])
    func `a setting that is unlikely to work as intended causes a warning`(
        name: String, value: String, text: String
    ) throws {
        #expect(try Serve.parse([]).warnings(environment([name: value])).map { $0.contains(text) } == [true])
    }

    @Test(arguments: [
        ("--cluster n1=a:1 --cluster=n2=b:1", true), ("--cluster n1=a:1,n2=b:1", false),
        ("--cluster n1=a:1 --cluster n1=a:1,n2=b:1", false),
        ("--name n1 --cluster n1=a:1 --name n2 --cluster n2=b:1", false),
    ])
    func `a divided member list differs from an overridden one`(line: String, isDivided: Bool) {
        #expect(Serve.dividesMembers(line.split(separator: " ").map(String.init)) == isDivided)
    }

    @Test func `settings accept the units, case and whitespace that other programs use`() throws {
        let configuration = try configure(
            environment([
                "PARLEY_MEMORY_LIMIT": "1Gi", "PARLEY_SNAPSHOT_LOG_SIZE": "512MB", "PARLEY_LOG_LEVEL": "WARN",
                "PARLEY_ELECTION_TIMEOUT": "1m30s\r", "PARLEY_ALLOW_HOST": "a, b",
                "PARLEY_CLUSTER": "n1=http://a:1, n2=http://b:1",
            ]))
        #expect(configuration.memoryLimit == 1 << 30 && configuration.checkpointLogBytes == 512_000_000)
        #expect(configuration.logLevel == "warning" && configuration.electionTimeout == .seconds(90))
        #expect(configuration.allowHosts == ["a", "b"] && configuration.members.map(\.name) == ["n1", "n2"])
    }
}

@Suite struct UnknownVariableTests {
    private func warnings(_ lines: String...) -> [String] { KnownVariables.warnings(for: lines) { options } }

    @Test(arguments: [
        ("PARLEY_TLS_CLIENTCA", "PARLEY_TLS_CLIENT_CA"), ("PARLEY_CLIENT_CA", "PARLEY_TLS_CLIENT_CA"),
        ("PARLEY_ENDPOINT", "PARLEY_ENDPOINTS"), ("PARLEY_CLUSTER_KEY", "PARLEY_CLUSTER_KEY_FILE"),
        ("PARLEY_TLS_CERT_FILE", "PARLEY_TLS_CERT"), ("parley_tls_key", "PARLEY_TLS_KEY"),
        ("PARLEY_DATA-DIR", "PARLEY_DATA_DIR"), ("PARLEY_PORT", "PARLEY_LISTEN"),
        ("PARLEY_TOKENFILE", "PARLEY_TOKEN_FILE"),
    ])
    func `a misspelled variable gets a suggestion, and its value is not shown`(
        name: String, meant suggestion: String
    ) {
        #expect(
            warnings("\(name)=secret") == [
                "the environment variable \(name) is unknown and ignored; did you mean \(suggestion)?"
            ])
    }

    @Test(arguments: [
        "PARLEY_TLS_CLIENT_CA=", "PARLEY_ROOT_PASSWORD_FILE= \r", "PARLEY_CLUSTER_KEY_FILE=",
        "PARLEY_ALLOW_HOST=a,", "PARLEY_ALLOW_INSECURE=", "PARLEY_AUDIT_LOG=", "PARLEY_BACKUP_RECIPIENT=",
        "PARLEY_TLS_CLIENTCA=hunter2", "PARLEY_ROOT_PASSWORD=hunter2", "PARLEY_AUTH=hunter2",
        "PARLEY_ROOT_PASWORD_FILE=hunter2", "parley_tls_key=hunter2", "PARLY_TLS_CLIENT_CA=hunter2",
    ])
    func `an empty or misspelt security setting stops a node`(line: String) {
        let failure: CommandFailure? = #expect(throws: CommandFailure.self) {
            try SecurityVariables.check([line])
        }
        let name: String = String(line.prefix { $0 != "=" })
        #expect(failure?.message.contains(name) == true && failure?.message.contains("hunter2") == false)
    }

    @Test(arguments: [
        "PARLEY_TLS_CLIENT_CA=f", "PARLEY_ZONE=", "PARLEY_DATADIR=d", "PARLEY_AUTH_TOKEN=", "PARLEY_KEY=k",
        "PARLEY_AUTH_SERVICE_HOST=10.0.0.1", "PROXY_TLS_CERT=f", "PATRONI_TLS_KEY=f",
    ])
    func `other variables do not stop a node`(line: String) {
        #expect(throws: Never.self) { try SecurityVariables.check([line]) }
    }

    @Test func `an unknown variable with no similar name gets no suggestion`() {
        #expect(
            warnings("PARLEY_XYZZY=1") == ["the environment variable PARLEY_XYZZY is unknown and ignored"])
    }

    @Test(arguments: [
        "PARLEY_PORT=tcp://10.0.0.1:7070", "PARLEY_SERVICE_HOST=10.0.0.1", "PARLEY_SERVICE_PORT_HTTP=7070",
        "PARLEY_HEADLESS_PORT_7070_TCP=tcp://10.0.0.1:7070", "PARLEY_PORT_7070_UDP_PROTO=udp",
        "PARLEY_0_SERVICE_PORT=7070", "PARLEY_0_PORT=udp://10.0.0.1:7070", "PARLEY_FENCING_TOKEN=3",
        "PARLEY_AUTH_TOKEN=t", "PARLEY_TLS_CLIENT_CA=f", "PARLEYS=1", "HOME=/",
    ])
    func `Kubernetes service links and known variables are not reported`(line: String) {
        #expect(warnings(line) == [])
    }
}

@Suite struct RepeatedOptionTests {
    private func warnings(_ line: String) -> [String] {
        RepeatedOptions.warnings(for: line.split(separator: " ").map(String.init)) { options }
    }

    @Test(arguments: [
        "--cluster n1=a:1,n2=b:1 --cluster n1=c:1", "--join a:1 --join b:1", "--name a --name=b",
        "--tls-client-ca a --tls-client-ca b",
    ])
    func `a repeated option warns that only the last value is used`(line: String) {
        let name = String(line.prefix { $0 != " " })
        #expect(warnings(line) == [name + " is given 2 times; only the last value is used"])
    }

    @Test(arguments: [
        "--name a --name a", "--allow-host a --allow-host b", "--enable-faults --enable-faults --name a",
        "--name a -- --name b",
    ])
    func `a repeated option causes no warning if no value is dropped`(line: String) {
        #expect(warnings(line) == [])
    }

    @Test func `a client command also warns about repeated options and uses the last value`() throws {
        let node = try FakeEndpoint(.response(404, body: #"{"code":"key_not_found"}"#))
        defer { node.stop() }
        var errors = ""
        let arguments = [
            "get", "k", "--endpoints", try FakeEndpoint.unusedAddress(), "--endpoints", node.url,
        ]
        let code = Program.run(
            Parley.self, arguments + ["--timeout", "20s", "--timeout", "30s"], output: { _ in },
            errors: { errors += $0 })
        #expect(code == 3)
        #expect(errors.contains("parley: warning: --timeout is given 2 times"))
        #expect(errors.contains("parley: warning: --endpoints is given 2 times"))
    }
}

@Suite struct PasswordLineTests {
    @Test func `a password line loses its byte order mark and carriage return, but keeps spaces`() throws {
        let password = try Password(line: Array("\u{feff} pass word \r".utf8))
        #expect(password.text == " pass word " && password.verbatim == "\u{feff} pass word \r")
        #expect(try Password(line: Array("password".utf8)).verbatim == nil)
    }

    @Test(
        arguments: [([97, 0], "binary"), ([0xe9], "UTF-8"), ([13], "no password")]
            as [([UInt8], String)])
    func `an invalid password line is rejected with its cause`(line: [UInt8], cause: String) {
        let error = #expect(throws: CommandFailure.self) { try Password(line: line) }
        #expect(error?.message.contains(cause) == true)
    }
}
