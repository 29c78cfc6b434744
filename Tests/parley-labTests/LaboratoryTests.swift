import CLISupport
import Commands
import Simulator
import Testing

@testable import parley_lab

@Suite struct LaboratoryTests {
    /// `parley` declares the options without linking the simulator, so the two lists must match.
    @Test func `command-line option values match the simulator's names`() {
        let processProfiles = [
            "lifecycle", "placement", "planner", "node", "fleet", "identity", "damage", "proxy", "messages",
            "shards",
        ]
        #expect(ProfileName.allCases.map(\.rawValue) == Profile.allCases.map(\.rawValue) + processProfiles)
        #expect(OrderName.allCases.map(\.rawValue) == ModelChecker.Order.allCases.map(\.rawValue))
        #expect(StartName.allCases.map(\.rawValue) == ModelChecker.Start.allCases.map(\.rawValue))
    }

    @Test(arguments: [
        (["check", "--endpoints", "a:b"], "--endpoints"),
        (["check", "--history", "/no/such/file"], "/no/such/file"),
        (["explore", "--scope", "nowhere"], "nowhere"), (["explore", "--nodes", "9"], "nodes"),
        (["simulate", "--profile", "lifecycle", "--nodes", "3"], "--nodes"),
        (["simulate", "--reduce", "everything"], "--reduce"), (["simulate", "--plant", "tree"], "--plant"),
    ])
    func `arguments that only parley-lab can validate also give a usage error`(
        arguments: [String], name: String
    ) {
        var errors = ""
        let code = Program.run(
            Laboratory.self, arguments, output: { _ in Issue.record("output") }, errors: { errors += $0 })
        #expect(code == 2)
        #expect(errors.contains(name))
        #expect(errors.hasPrefix("parley: ") && errors.filter(\.isNewline).count == 1)
    }
}
