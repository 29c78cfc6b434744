import ArgumentParser
import CLISupport
import Commands
import Glibc
import Simulator

/// Runs the model checker, which explores every state of a small Raft cluster within given bounds.
struct ExploreCommand: ParsableCommand {
    static let configuration = ExploreOptions.configuration

    @OptionGroup var options: ExploreOptions

    private var search: ExploreOptions.SearchOptions { options.search }
    private var changes: ExploreBounds { options.changes }

    func validate() throws {
        for scope in try scopes() {
            if let problem = scope.bounds.problem { throw ValidationError("\(scope.name): \(problem)") }
        }
    }

    func run() throws {
        if search.list { return list() }
        let scopes = try scopes()
        if search.worker {
            return ExploreWorker().run(scopes[0].bounds, states: search.states, bytes: search.memory.bytes)
        }
        var run = try ExploreRun(
            scopes: scopes, arguments: changes.arguments + arguments, jobs: search.jobs,
            minutes: search.minutes)
        guard try run.run() else { throw ExitCode(ExitStatus.failure.rawValue) }
    }

    /// The limit arguments passed to each worker.
    private var arguments: [String] {
        ["--states", "\(search.states)", "--memory", "\(search.memory.bytes)"]
    }

    /// Returns the scopes (named presets of bounds) to search, with the command-line overrides applied.
    func scopes() throws -> [ModelChecker.Scope] {
        var names = search.scope
        if names.isEmpty && !changes.isEmpty { names = [ModelChecker.scopes[0].name] }
        var scopes: [ModelChecker.Scope] = []
        for name in names {
            guard let scope = ModelChecker.scopes.first(where: { $0.name == name }) else {
                let known = ModelChecker.scopes.map(\.name).joined(separator: ", ")
                throw ValidationError("--scope: unknown scope \"\(name)\"; choose from \(known)")
            }
            scopes.append(scope)
        }
        if names.isEmpty { scopes = ModelChecker.scopes }
        for index in scopes.indices { changes.apply(to: &scopes[index].bounds) }
        return scopes
    }

    private func list() {
        Terminal.line("Scopes:")
        Terminal.write(
            Terminal.table(ModelChecker.scopes.map { ["  " + $0.name, $0.summary] }), to: STDOUT_FILENO)
        Terminal.line()
        Terminal.line("Invariants:")
        for invariant in ModelChecker.invariants {
            Terminal.line("  \(invariant.name)")
            Terminal.line("      \(invariant.words)")
        }
    }
}
