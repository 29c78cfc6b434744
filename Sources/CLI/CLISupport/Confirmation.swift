import Glibc

/// Asks a question on the terminal, and throws unless the answer is yes. Without a terminal, the error names
/// `--yes`, with which the caller must skip the question, and any `alternative`.
package func confirm(_ question: String, alternative: String? = nil) throws(CommandFailure) {
    guard isatty(STDIN_FILENO) == 1 else {
        let other: String = alternative.map { ", or \($0)" } ?? ""
        throw .usage("nothing was changed: without a terminal, confirm with --yes\(other)")
    }
    Terminal.write("\(question) [y/N] ", to: STDERR_FILENO)
    guard ["y", "yes"].contains(readLine()?.lowercased()) else {
        throw CommandFailure(.failure, "cancelled; nothing was changed")
    }
}
