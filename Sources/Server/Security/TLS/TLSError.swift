import COpenSSL

/// A certificate or key error, as one line that names the file or the cause.
public struct TLSError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The error message.
    public let description: String

    init(line: String) { description = line }

    /// Creates an error from the failed operation and OpenSSL's reason.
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
