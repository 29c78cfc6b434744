// Commands of the laboratory. It is a program of its own, parley-lab, so that whoever runs a cluster need not
// build it: this one knows its options, and hands over.

import ArgumentParser
import CLISupport
import Glibc

struct SimulateCommand: ParsableCommand {
    static let configuration = SimulateOptions.configuration
    @OptionGroup var options: SimulateOptions
    func run() throws { try handOver() }
}

struct ExploreCommand: ParsableCommand {
    static let configuration = ExploreOptions.configuration
    @OptionGroup var options: ExploreOptions
    func run() throws { try handOver() }
}

struct CheckCommand: ParsableCommand {
    static let configuration = CheckOptions.configuration
    @OptionGroup var options: CheckOptions
    func run() throws { try handOver() }
}

struct DrillCommand: ParsableCommand {
    static let configuration = DrillOptions.configuration
    @OptionGroup var options: DrillOptions
    func run() throws { try handOver() }
}

/// Lets parley-lab, which stands beside this program, go on in its place with the same words.
private func handOver() throws(CommandFailure) {
    let own = Spawn.ownProgram()
    let folder = own.split(separator: "/").dropLast()
    let program = "/" + folder.joined(separator: "/") + "/parley-lab"
    execv(program, CommandLine.unsafeArgv)
    guard errno == ENOENT else {
        throw CommandFailure(.failure, "cannot run \(program): \(String(cString: strerror(errno)))")
    }
    let configuration = folder.last == "debug" ? "debug" : "release"
    throw CommandFailure(
        .failure,
        "this needs parley-lab, which is not beside \(own): install it there, or build it with "
            + "`swift build -c \(configuration) --product parley-lab`")
}
