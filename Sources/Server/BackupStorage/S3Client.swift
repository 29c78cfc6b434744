import Cryptography
// Signed requests to an S3-compatible store, with bounded retries.
import Curl
import Platform
import Primitives

/// A request that the store rejected or did not answer.
package struct S3Error: Error, CustomStringConvertible {
    /// The HTTP status; 0 without a response.
    package var status = 0
    /// The store's error code, such as `AccessDenied`.
    package var code = ""
    package let description: String
    var retryAfter: Instant.TimeAmount?

    /// Whether the S3 server is throttling or has failed, so that a retry may succeed. S3 can report such an
    /// error in the body of a 200 response.
    package var isTransient: Bool {
        [200, 408, 429].contains(status) || status >= 500 && status != 501
            || ["RequestTimeout", "SlowDown", "BadDigest", "OperationAborted"].contains(code)
    }
}

/// A minimal XML reader for S3 responses.
struct S3Document {
    let text: String

    /// Returns the unescaped text of all elements with this name.
    func values(_ name: String) -> [String] {
        text.split(separator: "<\(name)>", omittingEmptySubsequences: false).dropFirst().map {
            Self.unescaped($0.prefix { $0 != "<" })
        }
    }

    func value(_ name: String) -> String? { values(name).first.flatMap { $0.isEmpty ? nil : $0 } }

    func has(_ name: String) -> Bool {
        [">", " ", "/"].contains { text.firstRange(of: "<\(name)\($0)") != nil }
    }

    static func escaped(_ text: String) -> String {
        text.map { $0 == "&" ? "&amp;" : $0 == "<" ? "&lt;" : $0 == ">" ? "&gt;" : String($0) }.joined()
    }

    private static func unescaped(_ text: Substring) -> String {
        let parts = text.split(separator: "&", omittingEmptySubsequences: false)
        return parts.dropFirst().reduce(into: String(parts[0])) { result, part in
            let entity = part.prefix { $0 != ";" }
            if let character = character(entity) {
                result += String(character) + part.dropFirst(entity.count + 1)
            } else {
                result += "&\(part)"
            }
        }
    }

    private static func character(_ entity: Substring) -> Character? {
        let named: [Substring: Character] = ["amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'"]
        guard entity.hasPrefix("#") else { return named[entity] }
        let number =
            entity.hasPrefix("#x") ? UInt32(entity.dropFirst(2), radix: 16) : UInt32(entity.dropFirst())
        return number.flatMap { Unicode.Scalar($0) }.map { Character($0) }
    }
}

/// Sends signed S3 requests. Not thread-safe: each worker has its own client.
final class S3Client {
    struct Request {
        /// The S3 action name. Error messages include it, so that a missing permission can be identified.
        let action: String
        let method: String
        let url: String
        var query: [String: String] = [:]
        var body: [UInt8]?
        /// The maximum number of attempts while the store throttles or fails.
        var attempts = 7
        /// The bytes of an object to download.
        var range: Range<Int>?
    }

    struct Response {
        let body: [UInt8]
        let etag: String?

        var document: S3Document { S3Document(text: String(decoding: body, as: UTF8.self)) }
    }

    /// The maximum number of attempts that get no response. Each may take the whole timeout.
    private static let attemptsWithoutResponse = 4

    private let source: S3CredentialSource
    private let region: String
    private var client: HTTPClient
    /// The credentials that signed the last request.
    private var credentials: S3Credentials?

    init(credentials source: S3CredentialSource, region: String, caBundle: String?) {
        (self.source, self.region) = (source, region)
        var files: ClientFiles = ClientFiles()
        files.authorities = caBundle
        client = HTTPClient(files: files)
    }

    /// Exponential backoff with jitter, or the store's `Retry-After`, and never more than ten seconds.
    static func backoff(after attempt: Int, retryAfter: Instant.TimeAmount?, random: UInt64)
        -> Instant.TimeAmount
    {
        let limit = min(250 << min(attempt - 1, 5), 5_000)
        let jittered = Instant.TimeAmount.milliseconds(limit - Int(random % UInt64(limit / 2)))
        return min(max(jittered, retryAfter ?? .zero), .seconds(10))
    }

    @discardableResult
    func send(_ request: Request) throws(S3Error) -> Response {
        var attempt = 0
        while true {
            attempt += 1
            do throws(S3Error) {
                return try sendOnce(request)
            } catch {
                let wasRotated = [400, 403].contains(error.status) && (try? source.load()) != credentials
                let mayRetry =
                    error.status == 0
                    ? attempt < Self.attemptsWithoutResponse : error.isTransient || wasRotated
                guard mayRetry, attempt < request.attempts else { throw error }
                CurrentThread.sleep(
                    for: Self.backoff(after: attempt, retryAfter: error.retryAfter, random: Entropy.seed()))
            }
        }
    }

    private func sendOnce(_ request: Request) throws(S3Error) -> Response {
        let response: CurlResponse
        do {
            let current = try source.load()
            credentials = current
            var signed: CurlRequest = Self.httpRequest(for: request)
            S3Signer(credentials: current, region: region).sign(&signed, at: Clock.wallTime())
            response = try client.perform(signed)
        } catch { throw S3Error(description: "\(error) (\(request.action))") }
        if response.status < 300, let range = request.range {
            // A server may ignore the range, and send the whole object.
            let skipped: Int = response.status == 206 ? 0 : range.lowerBound
            return Response(body: Array(response.body.dropFirst(skipped).prefix(range.count)), etag: nil)
        }
        let result: Response = Response(body: response.body, etag: response.field("etag"))
        let document: S3Document = result.document
        if response.status < 300, !document.has("Error") { return result }
        let code = document.value("Code")
        var parts = ["\(response.status)", code, document.value("Message").map { String($0.prefix(300)) }]
        parts.append("(\(request.action))")
        if let actual = response.field("x-amz-bucket-region") ?? document.value("Region"), actual != region {
            parts.append("- the bucket is in the region \(actual), not \(region)")
        }
        throw S3Error(
            status: response.status, code: code ?? "",
            description: parts.compactMap { $0 }.joined(separator: " "),
            retryAfter: response.field("retry-after").flatMap { UInt16($0) }.map { .seconds(Int($0)) })
    }

    private static func httpRequest(for request: Request) -> CurlRequest {
        let query = request.query.sorted { $0.key < $1.key }.map { "\($0.key)=\(percentEncoded($0.value))" }
        let url = query.isEmpty ? request.url : "\(request.url)?\(query.joined(separator: "&"))"
        var httpRequest = CurlRequest(request.method, url, body: request.body)
        if let range = request.range {
            httpRequest.headers.append(("Range", "bytes=\(range.lowerBound)-\(range.upperBound - 1)"))
        }
        if request.body != nil { httpRequest.headers.append(("Content-Type", "application/octet-stream")) }
        // The S3 server verifies the Content-MD5 header, and Object Lock requires that header.
        if request.method == "PUT", let digest = request.body.flatMap(Crypto.md5) {
            httpRequest.headers.append(("Content-MD5", Base64.text(digest)))
        }
        httpRequest.connectTimeout = .seconds(10)
        httpRequest.timeout = .seconds(300)
        return httpRequest
    }
}
