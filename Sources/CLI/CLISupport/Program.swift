// Command-line handling shared by `parley` and `parley-lab`.

package import ArgumentParser
import Glibc
import ParleyClient
import Platform
import Primitives

/// Marks a command whose arguments may contain arbitrary bytes. Other commands reject arguments that are not
/// valid UTF-8.
package protocol AcceptsRawBytes {}

/// A command that writes warnings about its settings to its own log, instead of having them printed to
/// standard error.
package protocol LogsWarnings {
    /// Runs the command. The command removes from `warnings` the ones that it has logged; the remaining ones
    /// are printed when it ends.
    func run(warnings: inout [String]) throws
}

package enum Program {
    /// Runs the command that this process was started with, then exits.
    ///
    /// Set `isVerdict` if the exit code reports the result of a check: the command then continues even if its
    /// output is closed. If `node` is given, `PARLEY_*` variables that match neither its options nor a client
    /// setting cause a warning.
    package static func main(
        _ root: any ParsableCommand.Type, node: (any ParsableCommand.Type)? = nil, isVerdict: Bool = false
    ) -> Never {
        Terminal.continuesOnBrokenPipe = isVerdict
        SignalSource.ignoreBrokenPipes()
        let warnings = node.map { node in
            KnownVariables.warnings(for: Spawn.inheritedEnvironment()) { CommandOption.all(of: node) }
        }
        let code = run(
            root, arguments, warnings: warnings ?? [], contexts: ContextStore(.process),
            output: { Terminal.write($0, to: STDOUT_FILENO) },
            errors: { Terminal.write($0, to: STDERR_FILENO) })
        // The exit handlers would tear down OpenSSL while detached threads may still use it.
        fflush(nil)
        _exit(code)
    }

    /// This process's arguments, without the program name.
    private static var arguments: [String] {
        (1..<max(1, Int(CommandLine.argc))).compactMap { index in
            CommandLine.unsafeArgv[index].map { argument in
                String(rawBytes: Array(UnsafeRawBufferPointer(start: argument, count: strlen(argument))))
            }
        }
    }

    /// Parses and runs one command line, and returns the exit code.
    package static func run(
        _ root: any ParsableCommand.Type, _ arguments: [String], warnings: [String] = [],
        contexts: ContextStore? = nil,
        output: (String) -> Void, errors: (String) -> Void
    ) -> Int32 {
        var arguments: [String] = arguments
        do {
            let parsed: (any ParsableCommand)? = try? root.parseAsRoot(arguments)
            if parsed == nil { arguments = CommandAliases.translate(arguments, below: root) }
            try EmptyArguments.check(arguments, below: root)
            var command: any ParsableCommand = try parsed ?? root.parseAsRoot(arguments)
            let repeated = RepeatedOptions.warnings(for: arguments) {
                CommandOption.all(of: type(of: command))
            }
            // Arguments after -- belong to another program.
            let ownArguments = arguments.prefix { $0 != "--" }
            if !(command is any AcceptsRawBytes),
                let argument = ownArguments.first(where: { !$0.isValidUTF8 })
            {
                throw CommandFailure.usage("\"\(Terminal.printable(argument.rawBytes))\" is not UTF-8")
            }
            if type(of: command)._commandName != "help", let contexts {
                for (name, value) in try ContextSelection(Array(ownArguments), .process).variables(
                    from: contexts)
                {
                    if let value { setenv(name, cString(value), 1) } else { unsetenv(name) }
                }
            }
            let unused: UnusedOptions = UnusedOptions(arguments, subcommand: type(of: command)._commandName)
            // Skip the warnings for a hidden subcommand. Only another `parley` command starts one, and that
            // command has already printed them.
            var warnings =
                type(of: command).configuration.shouldDisplay
                ? warnings + repeated + unused.warnings : []
            func printWarnings() { for text in warnings { errors("parley: warning: \(text)\n") } }
            if let command = command as? any LogsWarnings {
                defer { printWarnings() }
                try command.run(warnings: &warnings)
            } else {
                printWarnings()
                try command.run()
            }
            return 0
        } catch let failure as CommandFailure {
            // A value from a file with Windows line ends would overwrite the start of the line.
            let scalars: [String] = failure.message.unicodeScalars.map { $0 == "\r" ? "\\r" : String($0) }
            errors("parley: \(scalars.joined())\n")
            return failure.code.rawValue
        } catch {
            return reportError(error, of: root, arguments, output: output, errors: errors)
        }
    }

    /// Prints help and the version to standard output. Any other error becomes a one-line usage message with
    /// exit code 2.
    private static func reportError(
        _ error: any Error, of root: any ParsableCommand.Type, _ arguments: [String],
        output: (String) -> Void, errors: (String) -> Void
    ) -> Int32 {
        guard root.exitCode(for: error) != .success else {
            output(root.fullMessage(for: error) + "\n")
            return 0
        }
        if let code = error as? ExitCode { return code.rawValue }
        var lines = root.message(for: error).split(separator: "\n").map { $0.drop { $0 == " " } }
        if lines.isEmpty { lines = ["invalid usage"] }
        var message = lines.joined(separator: " ")
        let (command, unknown) = find(arguments, below: root)
        let lacksChild: Bool = message.contains("no command after --")
        let mayBeCommand =
            lacksChild || command.configuration.defaultSubcommand == nil
            || message.contains("nexpected argument")
        if let unknown, mayBeCommand {
            let names = command.allSubcommands.filter { $0.configuration.shouldDisplay }.map {
                $0._commandName
            }
            if !lacksChild, let suggestion = closestMatch(to: unknown, among: names) {
                message = "there is no command '\(unknown)': did you mean \(suggestion)?"
                if command != root { message += " The commands are \(names.joined(separator: ", "))" }
            } else if command != root, lacksChild || message.contains("'\(unknown)'") {
                let cause: String =
                    lacksChild ? "\(message); add one, or" : "there is no command '\(unknown)';"
                message = "\(cause) use one of \(names.joined(separator: ", "))"
            }
        }
        if let advice = CommandAliases.advice(for: arguments) {
            message = advice
        } else if message.contains("Unknown option '--user") {
            message += "; to act as a user, run parley login USER"
        } else if arguments.first == "put", arguments.contains(where: looksLikeValue) {
            message += "; a value that begins with a dash must follow --, as in parley put KEY -- -1"
        }
        let name = find(Array(arguments.prefix(1)), below: root).command
        let path = name == root ? "parley" : "parley \(name._commandName)"
        errors("parley: \(message) (see \(path) --help)\n")
        return ExitStatus.usage.rawValue
    }

    private static func looksLikeValue(_ argument: String) -> Bool {
        argument.hasPrefix("---")
            || argument.hasPrefix("-") && argument.count > 1 && !argument.hasPrefix("--")
    }

    /// Returns the command that the arguments select. Also returns the next argument if a subcommand name was
    /// expected there but is unknown.
    private static func find(
        _ arguments: [String], below root: any ParsableCommand.Type
    ) -> (command: any ParsableCommand.Type, unknown: String?) {
        var command = root
        for argument in arguments {
            let candidates = command.allSubcommands
            guard let next = candidates.first(where: { $0._commandName == argument }) else {
                return (command, candidates.isEmpty || argument.hasPrefix("-") ? nil : argument)
            }
            command = next
        }
        return (command, nil)
    }
}
