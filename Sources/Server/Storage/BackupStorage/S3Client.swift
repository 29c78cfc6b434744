// Signed requests to an S3-compatible store, with bounded retries.
import Curl
import Platform
import Primitives
import Security

/// Sends signed S3 requests. All threads and subdirectories of a bucket share one client.
final class S3Client: Sendable {
    struct Request {
        /// The S3 action name. Error messages include it, so that a missing permission can be identified.
        let action: String
        let method: String
        let url: String
        let expectation: S3Response.Expectation
        var query: [String: String] = [:]
        var body: [UInt8]?
        /// The maximum number of attempts while the store throttles or fails.
        var attempts: Int = 7
        /// For how long the first attempt may be silent. The time doubles with each attempt that exceeds it.
        var stallTimeout: Instant.TimeAmount = .seconds(5)

        /// The bytes of an object to download.
        var range: Range<Int>? { if case .range(let range) = expectation { range } else { nil } }
    }

    /// The maximum number of attempts that get no response, or a 404 that is not the store's.
    private static let attemptsWithoutResponse: Int = 4
    /// A download gives up sooner, because another copy may replace the object.
    private static let maxDownloadTimeouts: Int = 3
    private static let maxDownloadBackoff: Instant.TimeAmount = .seconds(1)
    private static let maxMessageLength: Int = 350

    private let source: S3CredentialSource
    private let region: String
    private let transport: S3Transport

    init(credentials source: S3CredentialSource, region: String, transport: S3Transport) {
        (self.source, self.region, self.transport) = (source, region, transport)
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
    func send(_ request: Request) throws(S3Error) -> S3Response {
        var (attempt, timeouts, unanswered): (Int, Int, Int) = (0, 0, 0)
        var hasRenewed: Bool = false
        let isDownload: Bool = request.range != nil
        while true {
            attempt += 1
            var credentials: S3Credentials?
            do throws(S3Error) {
                let current: S3Credentials = try loadCredentials()
                credentials = current
                var signed: CurlRequest = Self.httpRequest(for: request, timeouts: timeouts)
                S3Signer(credentials: current, region: region).sign(&signed, at: Clock.wallTime())
                return try S3Response(try transport.perform(signed), expecting: request.expectation)
            } catch {
                var mayRetry: Bool = error.isTransient
                if error.isTimeout { timeouts += 1 }
                if error.status == 0 || error.status == 404 && error.code.isEmpty {
                    unanswered += 1
                    mayRetry =
                        unanswered < Self.attemptsWithoutResponse
                        && !(isDownload && timeouts >= Self.maxDownloadTimeouts)
                } else if [400, 403].contains(error.status), !mayRetry, let credentials {
                    let renews: Bool = error.rejectsToken && !hasRenewed && source.discard(credentials)
                    hasRenewed = hasRenewed || renews
                    mayRetry = renews || (try? source.load()) != credentials
                }
                guard mayRetry, attempt < request.attempts else {
                    throw described(error, of: request, token: credentials?.token)
                }
                let delay: Instant.TimeAmount = Self.backoff(
                    after: attempt, retryAfter: error.retryAfter, random: Entropy.seed())
                CurrentThread.sleep(
                    for: isDownload && !error.isThrottling ? min(delay, Self.maxDownloadBackoff) : delay)
            }
        }
    }

    private func loadCredentials() throws(S3Error) -> S3Credentials {
        do throws(BackupError) { return try source.load() } catch {
            throw S3Error(description: error.description)
        }
    }

    private func described(_ error: S3Error, of request: Request, token: String?) -> S3Error {
        var result: S3Error = error
        let text: String = redacting(token, in: error.description)
        result.description = "\(text.prefix(Self.maxMessageLength)) (\(request.action))"
        if let actual = error.region, actual != region {
            result.description += " - the bucket is in the region \(actual), not \(region)"
        }
        return result
    }

    private static func httpRequest(for request: Request, timeouts: Int) -> CurlRequest {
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
        // A proxy may accept a whole upload at once, and is then silent while it passes it on.
        let allowance: Instant.TimeAmount = .seconds((request.body?.count ?? 0) >> 20)
        httpRequest.stallTimeout = (request.stallTimeout + allowance) * (1 << timeouts)
        httpRequest.connectTimeout = .seconds(10)
        httpRequest.timeout = .seconds(3_600)
        return httpRequest
    }
}

/// Removes a secret that a server has quoted in its error message.
func redacting(_ secret: String?, in text: String) -> String {
    guard let secret, !secret.isEmpty else { return text }
    return text.replacing(secret, with: "…").replacing(percentEncoded(secret), with: "…")
}
