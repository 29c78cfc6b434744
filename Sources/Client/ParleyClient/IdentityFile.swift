import Glibc
import JSON
import Primitives
import Text

/// A file with a JWT, which its issuer may replace at any time.
package struct IdentityFile: Sendable {
    private static let maxBytes: Int = 16 << 10

    /// Nil for a pipe, which can be read only once.
    package let path: String?
    private let firstJWT: String
    private let binding: String?

    package init(_ path: String, binding: String?) throws(AsyncParley.UsageError) {
        self.path = isRereadable(path) ? path : nil
        self.binding = binding
        firstJWT = try Self.read(path)
    }

    /// Returns the request that exchanges the file's current JWT for a token.
    package func loginRequest() throws(AsyncParley.UsageError) -> ParleyRequest {
        var jwt: String = firstJWT
        if let path { jwt = try Self.read(path) }
        let body: [UInt8] = jsonObject { json in
            json.field("jwt", jwt)
            if let binding { json.field("binding", binding) }
        }
        // A repeated login only leaves an unused token, which expires.
        var request: ParleyRequest = .idempotentPost("/auth/jwt", body: body)
        request.headers.append(("Content-Type", "application/json"))
        return request
    }

    private static func read(_ path: String) throws(AsyncParley.UsageError) -> String {
        let name: String = "the identity file \(path)"
        guard let file = fopen(cString(path), "re") else { throw unreadable(name) }
        defer { fclose(file) }
        var bytes: [UInt8] = [UInt8](repeating: 0, count: maxBytes + 1)
        let count: Int = Int(fread(&bytes, 1, numericCast(maxBytes + 1), file))
        guard ferror(file) == 0 else { throw unreadable(name) }
        guard count <= maxBytes else {
            throw AsyncParley.UsageError("\(name) is larger than \(maxBytes >> 10) KiB")
        }
        let jwt: String = secretText(Array(bytes[..<count])).filter { !$0.isNewline }
        // A file that was named by mistake may hold another secret, which must not be sent.
        guard jwt.count(where: { $0 == "." }) == 2,
            jwt.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-_.=".contains($0)) })
        else { throw AsyncParley.UsageError("\(name) must contain one JWT and nothing else") }
        return jwt
    }
}

/// Whether the path names a regular file, which other processes can open by the same name.
package func isRereadable(_ path: String) -> Bool {
    var status: stat = stat()
    let isDescriptor: Bool =
        path == "/dev/stdin" || path.hasPrefix("/dev/fd/") || path.hasPrefix("/proc/self/")
    return !isDescriptor && stat(cString(path), &status) == 0 && status.st_mode & S_IFMT == S_IFREG
}
