import COpenSSL

/// Why something with certificates or keys can't be done, in a line that names the file or the cause.
public struct TLSError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The line.
    public let description: String

    init(line: String) { description = line }

    /// What OpenSSL says was wrong, behind what was tried.
    init(_ attempt: String) {
        description = "\(attempt): \(Self.takeReason() ?? "OpenSSL gives no reason")"
    }

    /// Empties the thread's error queue and returns its first entry, which is the cause of the others.
    static func takeReason() -> String? {
        defer { ERR_clear_error() }
        return ERR_reason_error_string(ERR_peek_error()).flatMap {
            ERR_peek_error() == 0 ? nil : String(cString: $0)
        }
    }
}
