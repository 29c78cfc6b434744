import ArgumentParser
import CLISupport
import NodeSettings
import Testing

@testable import parley

@Suite struct DevTests {
    @Test func `dev cluster nodes get names, ports, directories and each other's URLs`() throws {
        let plan = try DevPlan(
            nodes: 2, port: 7071, directory: "f", extraArguments: ["--log-level", "debug"])
        #expect(plan.cluster == "n1=http://127.0.0.1:7071,n2=http://127.0.0.1:7072")
        let arguments = plan.arguments(of: plan.nodes[1])
        let command = try Serve.parse(Array(arguments.dropFirst()))
        let configuration = try command.configuration(Environment { _ in nil })
        #expect(configuration.name == "n2")
        #expect(configuration.listen == "127.0.0.1:7072")
        #expect(configuration.dataDirectory == "f/n2")
        #expect(configuration.members.count == 2)
        #expect(configuration.logLevel == "debug")
        #expect(command.logging.exitWithStdin)
    }

    @Test func `the start command keeps a node's options, and is quoted`() throws {
        var plan = try DevPlan(
            nodes: 1, port: 7071, directory: "my data", extraArguments: ["--enable-faults"])
        try plan.assign(\.etcdPort, from: 2379, option: "--etcd-port")
        #expect(
            plan.startCommand(of: plan.nodes[0]) == """
                parley serve --name n1 --listen 127.0.0.1:7071 --advertise http://127.0.0.1:7071 \
                --data-dir 'my data/n1' --cluster 'n1=http://127.0.0.1:7071' --enable-faults \
                --listen-etcd 127.0.0.1:2379
                """)
    }

    @Test func `lines are reassembled from chunks of any size`() {
        let bytes = Array("one\ntwo\n\nthree".utf8)
        for size in 1...bytes.count {
            var splitter = LineSplitter()
            var lines: [String] = []
            for start in stride(from: 0, to: bytes.count, by: size) {
                let part = bytes[start..<min(bytes.count, start + size)]
                lines += splitter.add(part).map { String(decoding: $0, as: UTF8.self) }
            }
            #expect(lines == ["one", "two", ""])
            #expect(splitter.finish() == Array("three".utf8))
        }
    }

    @Test func `an overlong unterminated line is flushed`() {
        var splitter = LineSplitter()
        let lines = splitter.add([UInt8](repeating: 97, count: 70_000))
        #expect(lines.map(\.count) == [70_000])
        #expect(splitter.finish().isEmpty)
    }

    @Test func `events are parsed from a node's log lines`() {
        let line = LogLine(
            Array(
                #"{"time":"2026-11-22T10:52:33.120Z","level":"info","node":"n1","message":"leader known","event":"leader","leader":"n2","term":"7"}"#
                    .utf8))
        #expect(line.event == "leader")
        #expect(line.leader == "n2")
        #expect(line.term == 7)
        #expect(line.timeOfDay == "10:52:33.120")
        #expect(!line.isWarningOrError)
        let plain = LogLine(Array("parley: cannot listen\u{1b}".utf8))
        #expect(plain.message == "parley: cannot listen\\x1b")
        #expect(plain.isWarningOrError)
    }

    @Test func `table columns are aligned, without trailing spaces`() {
        #expect(Terminal.table([["A", "BB", ""], ["long", "", "c"]]) == "A     BB\nlong      c\n")
    }

    @Test func `control characters in values are escaped for the terminal`() {
        #expect(Terminal.printable(Array("a\u{1b}[31m\n\té\\".utf8)) == "a\\x1b[31m\\n\\té\\\\")
        #expect(Terminal.printable([97, 255, 10, 92]) == "a\\xff\\x0a\\x5c")
    }
}
