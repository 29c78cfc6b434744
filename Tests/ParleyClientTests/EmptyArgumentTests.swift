import ArgumentParser
import JSON
import ParleyClient
import Testing

@testable import CLISupport
@testable import parley

@Suite struct EmptyArgumentTests {
    private func failure(_ arguments: [String]) -> String? {
        do { try EmptyArguments.check(arguments, below: Parley.self) } catch { return error.message }
        return nil
    }

    private static func leaves(of command: any ParsableCommand.Type, _ path: [String])
        -> [(path: [String], command: any ParsableCommand.Type)]
    {
        let children = command.allSubcommands
        return children.isEmpty
            ? [(path, command)] : children.flatMap { leaves(of: $0, path + [$0._commandName]) }
    }

    @Test func `every option and argument of every command rejects an empty value, apart from these`() throws
    {
        var accepted: Set<String> = []
        for (path, command) in Self.leaves(of: Parley.self, []) {
            var earlier: [String] = []
            for declaration in CommandOption.declarations(of: command) {
                let format = declaration["valueName"]?.string ?? ""
                var (name, words) = ("<\(format)>", earlier)
                switch declaration["kind"]?.string {
                case "positional": earlier.append("x")
                case "option":
                    name = "--" + (try #require(declaration["preferredName"]?["name"]?.string))
                    words = [name]
                    if format.contains(",") {
                        #expect(
                            failure(path + [name, "a,,b"])?.hasPrefix("\(name) has an empty item") == true)
                    }
                default: continue
                }
                if let message = failure(path + words + [""]) {
                    #expect(message.hasPrefix("\(name) is empty"), "\(path)")
                } else if path != ["context", "set"] || !name.hasPrefix("--") {
                    accepted.insert((path + [name]).joined(separator: " "))
                }
            }
        }
        #expect(
            accepted == [
                "put <value>", "elect proclaim <value>", "elect run --value", "elect campaign --value",
                "queue send <message>", "send <body>", "broadcast <body>", "events publish <body>",
                "job done <result>", "job fail <reason>", "task complete <result>", "task fail <reason>",
                "task heartbeat <progress>", "service heartbeat --note", "service maintenance --reason",
                "ns create --leader-zone", "ns set --leader-zone", "list --prefix", "count --prefix",
                "watch --prefix", "export --prefix", "diff --prefix", "topic publish <body>",
                "topic request <body>", "topic reply <body>",
            ])
    }

    @Test(arguments: [
        (["worker", "--kinds", "", "--", "true"], "--kinds is empty"),
        (["worker", "--kinds=", "--", "true"], "--kinds is empty"),
        (["worker", "--kinds", "a, ", "--", "true"], "--kinds has an empty item"),
        (["task", "--json", "add", "k", "--after", ","], "--after has an empty item"),
        (["del", "", "--prefix"], "--prefix is empty"), (["put", "--json", "", "v"], "<key> is empty"),
        (["delete", "--", ""], "<key> is empty"), (["lock", "", "--", "true"], "<name> is empty"),
        (["apply", "-f", ""], "-f is empty"),
        (["serve", "--allow-host", "a,"], "--allow-host has an empty item"),
    ])
    func `an empty argument is a usage error in any spelling`(arguments: [String], message: String) {
        var errors = ""
        #expect(Program.run(Parley.self, arguments, output: { _ in }, errors: { errors += $0 }) == 2)
        #expect(errors.hasPrefix("parley: \(message)"))
    }

    @Test(arguments: [
        ["lock", "a", "--", "echo", ""], ["put", "a,,b", "--json", ""], ["put", "k", "--", ""],
        ["role", "set", "r", "--allow", "read=kv:a,"], ["delete", "--prefix", "a,"],
        ["context", "set", "c", "--ns", ""],
    ])
    func `values and the arguments of other programs may be empty`(arguments: [String]) {
        #expect(failure(arguments) == nil)
    }

    @Test func `endpoints may end with a carriage return, and errors show it`() throws {
        #expect(try Endpoint.list("a:1,\tb:2\r").get().map(\.url) == ["http://a:1", "http://b:2"])
        var errors = ""
        let arguments = ["get", "k", "--token-file", "/nonexistent\r"]
        #expect(Program.run(Parley.self, arguments, output: { _ in }, errors: { errors += $0 }) != 0)
        #expect(errors.contains(#"/nonexistent\r"#))
    }
}
