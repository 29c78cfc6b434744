import CCurl

/// The reason why a transfer got no response.
public struct CurlError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The classes of failure that a caller may want to distinguish.
    public enum Kind: Sendable, Hashable {
        /// The host name could not be resolved.
        case cannotResolve
        /// The connection could not be established.
        case cannotConnect
        /// The transfer timed out. The server may or may not have processed the request.
        case timedOut
        /// The response exceeded the size limit.
        case responseTooLarge
        /// The caller cancelled the transfer.
        case cancelled
        /// The URL, a header or an option is invalid.
        case badRequest
        /// Any other failure, such as a broken connection.
        case failed
    }

    /// The class of the failure.
    public let kind: Kind
    /// libcurl's error code (`CURLcode`).
    public let code: UInt32
    /// libcurl's error message, with details of this transfer if available.
    public let reason: String
    /// Whether any part of the request may have been sent. If not, a retry can't apply it twice.
    public let reached: Bool

    /// Creates an error.
    public init(kind: Kind, code: UInt32, reason: String, reached: Bool) {
        self.kind = kind
        self.code = code
        self.reason = reason
        self.reached = reached
    }

    init(_ code: CURLcode, detail: String = "", tooLarge: Int? = nil, cancelled: Bool = false, reached: Bool)
    {
        let general = String(cString: curl_easy_strerror(code))
        self.code = code.rawValue
        self.reached = reached
        if let tooLarge {
            kind = .responseTooLarge
            reason = "the response is larger than \(tooLarge) bytes"
        } else if cancelled {
            kind = .cancelled
            reason = "cancelled"
        } else if detail.hasSuffix("application verification failure") {
            // The TLS hooks can pass only a verification code through libcurl, and use this one for that.
            kind = CurlError.kind(of: code)
            reason = "SSL certificate problem: the node has another cluster secret, and so another CA"
        } else {
            kind = CurlError.kind(of: code)
            let hint = detail.contains("no start line") ? " (the file is not PEM, or is saved as UTF-16)" : ""
            reason = detail.isEmpty ? general : detail + hint
        }
    }

    package static func timeout(reached: Bool) -> CurlError {
        CurlError(CURLE_OPERATION_TIMEDOUT, reached: reached)
    }

    /// Whether the server's certificate was rejected.
    package var isCertificateProblem: Bool { code == CURLE_PEER_FAILED_VERIFICATION.rawValue }

    /// The error message.
    public var description: String { reason }

    private static func kind(of code: CURLcode) -> Kind {
        switch code {
        case CURLE_COULDNT_RESOLVE_HOST, CURLE_COULDNT_RESOLVE_PROXY: .cannotResolve
        case CURLE_COULDNT_CONNECT: .cannotConnect
        case CURLE_OPERATION_TIMEDOUT: .timedOut
        case CURLE_URL_MALFORMAT, CURLE_UNSUPPORTED_PROTOCOL, CURLE_BAD_FUNCTION_ARGUMENT,
            CURLE_UNKNOWN_OPTION:
            .badRequest
        default: .failed
        }
    }
}
