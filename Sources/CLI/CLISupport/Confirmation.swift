import Glibc

/// Asks a question on the terminal, and throws unless the answer is yes. Without a terminal, the error names
/// `--yes`, with which the caller must skip the question.
package func confirm(_ question: String) throws(CommandFailure) {
    guard isatty(STDIN_FILENO) == 1 else {
        throw .usage("nothing was changed: without a terminal, confirm with --yes")
    }
    Terminal.write("\(question) [y/N] ", to: STDERR_FILENO)
    guard ["y", "yes"].contains(readLine()?.lowercased()) else {
        throw CommandFailure(.failure, "cancelled; nothing was changed")
    }
}
