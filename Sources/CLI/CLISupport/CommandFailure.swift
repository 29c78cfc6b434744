package import ParleyClient
package import Platform

/// The exit codes of the command line.
package enum ExitStatus: Int32 {
    case success = 0
    case failure = 1
    /// The command line is invalid.
    case usage = 2
    /// The key or resource does not exist.
    case notFound = 3
    /// A write's precondition failed.
    case preconditionFailed = 4
    /// The cluster is unavailable, or a write's outcome is unknown, or a linearizability check was
    /// inconclusive.
    case unavailable = 5
    /// A lock or other resource was not acquired in time (`EX_TEMPFAIL` in sysexits).
    case notAcquired = 75
    /// A lock or other resource was lost while the command ran, and the command was stopped.
    case lost = 76
}

/// An error that exits the program with one line on standard error.
package struct CommandFailure: Error {
    package var code: ExitStatus
    /// The message, without the program name or a trailing line feed.
    package var message: String

    package init(_ code: ExitStatus, _ message: String) {
        self.code = code
        self.message = message
    }

    /// An invalid flag, argument or environment variable.
    package static func usage(_ message: String) -> CommandFailure { CommandFailure(.usage, message) }

    package init(_ error: ClientError) {
        if case .refused(let problem) = error, problem.status == 404, problem.code.isEmpty,
            !problem.body.isEmpty
        {
            self.init(.failure, "\(error): the endpoint is not Parley's native port (--listen)")
            return
        }
        if case .refused(let problem) = error, problem.code == "cross_shard",
            problem.detail.contains("address one, from /ns/")
        {
            self.init(.failure, "\(error)".replacing(" /ns/", with: " --ns "))
            return
        }
        let code: ExitStatus =
            switch error {
            case .refused(let problem) where problem.status == 412: .preconditionFailed
            // A script must not take a misspelt namespace for a missing key.
            case .refused(let problem) where problem.code == "namespace_not_found": .failure
            case .refused(let problem) where problem.status == 404: .notFound
            case .refused, .malformed: .failure
            case .unavailable, .unknownOutcome: .unavailable
            }
        self.init(code, "\(error)")
    }

    /// A write to standard output failed.
    init(unwritten error: SystemError) {
        self.init(.failure, "cannot write to standard output: \(error.reason)")
    }

    /// A system call failed; `context` describes the attempted operation.
    package init(_ context: String, _ error: SystemError) { self.init(.failure, "\(context): \(error)") }
}

/// Runs `body` and converts its `SystemError` to a `CommandFailure` that starts with `context`.
package func withSystemErrors<Result: ~Copyable>(
    _ context: String, _ body: () throws(SystemError) -> Result
) throws(CommandFailure) -> Result {
    do throws(SystemError) {
        return try body()
    } catch {
        throw CommandFailure(context, error)
    }
}
