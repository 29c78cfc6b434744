import Curl
import Primitives
import Security
import Store
import Text

/// Signs requests with AWS Signature Version 4. libcurl can do that too, but its versions disagree on how to
/// encode the query: 8.14 signs a `%2B` as `%20`, which breaks continuation tokens and upload IDs.
struct S3Signer {
    private static let algorithm: String = "AWS4-HMAC-SHA256"
    private static let payloadHash: String = "UNSIGNED-PAYLOAD"

    let credentials: S3Credentials
    let region: String

    /// Adds the authentication headers. The URL's query must be sorted and percent-encoded.
    func sign(_ request: inout CurlRequest, at time: WallTime) {
        // libcurl reports a malformed URL.
        guard let url = URLParts(request.url) else { return }
        // Proxies remove a default port, which would invalidate the signature.
        let host: String = url.port == url.defaultPort ? url.bracketedHost : url.authority
        let timestamp: String = time.rfc3339.prefix { $0 != "." }.filter { $0.isNumber || $0 == "T" } + "Z"
        request.headers.append(("Host", host))
        request.headers.append(("x-amz-content-sha256", Self.payloadHash))
        request.headers.append(("x-amz-date", timestamp))
        if let token = credentials.token { request.headers.append(("x-amz-security-token", token)) }

        let headers: [(name: String, value: String)] =
            request.headers.map { ($0.name.lowercased(), $0.value) }.sorted { $0.name < $1.name }
        let names: String = headers.map(\.name).joined(separator: ";")
        let lines: String = headers.map { "\($0.name):\($0.value)\n" }.joined()
        let canonical: String =
            "\(request.method)\n\(url.path)\n\(url.query ?? "")\n\(lines)\n\(names)\n\(Self.payloadHash)"
        let digest: String = hexadecimal(Crypto.digest(Array(canonical.utf8)))

        let scope: String = "\(timestamp.prefix { $0 != "T" })/\(region)/s3/aws4_request"
        var key: [UInt8] = Array("AWS4\(credentials.secret)".utf8)
        for part in scope.split(separator: "/") { key = Crypto.hmac(Array(part.utf8), key: key) }
        let text: String = "\(Self.algorithm)\n\(timestamp)\n\(scope)\n\(digest)"
        let signature: String = hexadecimal(Crypto.hmac(Array(text.utf8), key: key))
        let fields: String =
            "Credential=\(credentials.key)/\(scope), SignedHeaders=\(names), Signature=\(signature)"
        request.headers.append(("Authorization", "\(Self.algorithm) \(fields)"))
    }
}
