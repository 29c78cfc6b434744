import ArgumentParser
import Testing

@testable import parley

@Suite struct CommandNameTests {
    private func tree(of command: any ParsableCommand.Type) -> [any ParsableCommand.Type] {
        [command] + command.configuration.subcommands.flatMap { tree(of: $0) }
    }

    /// The parser derives each missing name by reflection at every start, which is slow.
    @Test func `every command declares its name`() {
        let commands = tree(of: Parley.self)
        #expect(commands.count > 200)
        #expect(commands.filter { $0.configuration.commandName == nil }.map { "\($0)" } == [])
    }
}
