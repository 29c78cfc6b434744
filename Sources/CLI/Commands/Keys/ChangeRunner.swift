import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform

/// Runs a command for each change that a watch reports.
struct ChangeRunner {
    private let arguments: [String]
    private let endpoints: [Endpoint]
    private let reaper: ProcessReaper

    init(_ arguments: [String], endpoints: [Endpoint]) throws(CommandFailure) {
        (self.arguments, self.endpoints) = (arguments, endpoints)
        reaper = try startReaper()
    }

    /// Runs the command once for each change in one line of the watch stream, in order.
    func run(_ line: JSONValue) {
        for item in line.items("items") ?? [] { run("item", item, item.number("revision") ?? 0) }
        for event in line.items("events") ?? [] {
            run(event.text("type") ?? "", event, line.number("revision") ?? 0)
        }
    }

    private func run(_ event: String, _ change: JSONValue, _ revision: UInt64) {
        let key = String(rawBytes: change.bytes("key") ?? [])
        let variables = [("PARLEY_EVENT", event), ("PARLEY_KEY", key), ("PARLEY_REVISION", "\(revision)")]
        var problem: String?
        do throws(SystemError) {
            let termination = try run(
                ChildEnvironment(variables, endpoints: endpoints), input: change.bytes("value") ?? [])
            if termination != .exited(0) { problem = termination?.description }
        } catch { problem = "\(error)" }
        guard let problem else { return }
        Terminal.write("parley: revision \(revision): \(arguments[0]) \(problem)\n", to: STDERR_FILENO)
    }

    private func run(
        _ environment: ChildEnvironment, input: [UInt8]
    ) throws(SystemError) -> TerminationStatus? {
        var (command, end) = try start(environment)
        // Ignore write errors, because the command need not read all of its input.
        try? Terminal.writeAll(input, to: end)
        close(end)
        return command.poll(waits: true)
    }

    /// Starts the command, and returns it with the write end of its standard input.
    private func start(
        _ environment: ChildEnvironment
    ) throws(SystemError) -> (SupervisedCommand, Int32) {
        let pipe = try Pipe.make()
        let end = pipe.readEnd.number
        // On a terminal, the command stays in the foreground process group, so that Ctrl-C reaches it.
        let command = try SupervisedCommand(
            arguments, environment: environment, hasOwnGroup: isatty(STDIN_FILENO) == 0, reaper: reaper
        ) { actions in posix_spawn_file_actions_adddup2(&actions, end, STDIN_FILENO) }
        return (command, pipe.takeWriteEnd())
    }
}
