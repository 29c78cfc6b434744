// The verification commands. They are implemented in a separate executable, parley-lab, so that operators
// need not build it. This program only parses their options and then executes parley-lab.

import ArgumentParser
import CLISupport
import Glibc

struct SimulateCommand: ParsableCommand {
    static let configuration = SimulateOptions.configuration
    @OptionGroup var options: SimulateOptions
    func run() throws { try execLab() }
}

struct ExploreCommand: ParsableCommand {
    static let configuration = ExploreOptions.configuration
    @OptionGroup var options: ExploreOptions
    func run() throws { try execLab() }
}

struct CheckCommand: ParsableCommand {
    static let configuration = CheckOptions.configuration
    @OptionGroup var options: CheckOptions
    func run() throws { try execLab() }
}

struct DrillCommand: ParsableCommand {
    static let configuration = DrillOptions.configuration
    @OptionGroup var options: DrillOptions
    func run() throws { try execLab() }
}

/// Replaces this process with the parley-lab in the same directory, passing the same arguments.
private func execLab() throws(CommandFailure) {
    let executable = Spawn.executablePath()
    let directory = executable.split(separator: "/").dropLast()
    let program = "/" + directory.joined(separator: "/") + "/parley-lab"
    execv(program, CommandLine.unsafeArgv)
    guard errno == ENOENT else {
        throw CommandFailure(.failure, "cannot run \(program): \(String(cString: strerror(errno)))")
    }
    let configuration = directory.last == "debug" ? "debug" : "release"
    throw CommandFailure(
        .failure,
        "this command needs the parley-lab executable, which is not beside \(executable): install it "
            + "in the same directory, or build it with `swift build -c \(configuration) --product "
            + "parley-lab`")
}
