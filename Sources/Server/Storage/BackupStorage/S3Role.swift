// Temporary credentials from the endpoints that the variables of IRSA and EKS Pod Identity name.
import Curl
import JSON
import Platform
import Primitives
import Synchronization
import Text

/// An endpoint that exchanges a token for temporary credentials.
enum S3RoleEndpoint: Equatable, Sendable {
    /// STS, with AssumeRoleWithWebIdentity.
    case webIdentity(url: String, role: String, session: String, tokenFile: String)
    case container(url: String, tokenFile: String?, token: String?)

    /// The agents of ECS and EKS. As in Amazon's SDKs, no other remote host gets a token without TLS.
    private static let agentHosts: [String] = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23"]

    /// Returns nil if no variable names an endpoint.
    init?(region: String, variables: VariableLookup) throws(BackupError) {
        if let tokenFile = variables("AWS_WEB_IDENTITY_TOKEN_FILE"), let role = variables("AWS_ROLE_ARN") {
            let url: String =
                variables("AWS_ENDPOINT_URL_STS") ?? variables("AWS_ENDPOINT_URL")
                ?? "https://sts.\(region).amazonaws.com\(region.hasPrefix("cn-") ? ".cn" : "")"
            guard let scheme = URLParts(url)?.scheme, ["http", "https"].contains(scheme) else {
                throw BackupError("AWS_ENDPOINT_URL_STS must be of the form https://host or http://host:port")
            }
            let session: String = variables("AWS_ROLE_SESSION_NAME") ?? "parley"
            self = .webIdentity(url: url, role: role, session: session, tokenFile: tokenFile)
        } else if let url = variables("AWS_CONTAINER_CREDENTIALS_FULL_URI") {
            guard let parts = URLParts(url),
                parts.isEncrypted
                    || parts.scheme == "http"
                        && (S3Proxy.isLoopback(parts.host) || Self.agentHosts.contains(parts.host))
            else {
                throw BackupError(
                    "AWS_CONTAINER_CREDENTIALS_FULL_URI must be an https URL, or an http URL of loopback or "
                        + "of the agent of EKS or ECS")
            }
            self = .container(
                url: url, tokenFile: variables("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
                token: variables("AWS_CONTAINER_AUTHORIZATION_TOKEN"))
        } else {
            return nil
        }
    }

    func proxy(variables: VariableLookup) -> S3Proxy? {
        guard case .webIdentity(let url, _, _, _) = self else { return nil }
        return S3Proxy(for: url, variables: variables)
    }

    /// Reads the token again, because the kubelet rotates it, and exchanges it.
    func fetch(over transport: S3Transport) throws(BackupError) -> S3Role.Grant {
        switch self {
        case .webIdentity(let url, let role, let session, let tokenFile):
            let token: String = try Self.readToken(tokenFile)
            let form: String =
                "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=\(percentEncoded(role))"
                + "&RoleSessionName=\(percentEncoded(session))&WebIdentityToken=\(percentEncoded(token))"
            var request: CurlRequest = CurlRequest("POST", url, body: Array(form.utf8))
            request.headers = [("Content-Type", "application/x-www-form-urlencoded")]
            let issuer: String = "STS for \(role)"
            let response: CurlResponse = try Self.send(request, to: issuer, over: transport)
            let document: S3Document? = S3Document(parsing: response.body)
            let fields: S3Document? =
                response.status == 200
                ? document?.element("AssumeRoleWithWebIdentityResult")?.element("Credentials")
                : document?.element("Error") ?? document
            return try Self.grant(from: issuer, status: response.status, token: token) {
                fields?.value($0 == "Token" ? "SessionToken" : $0)
            }
        case .container(let url, let tokenFile, var token):
            if let tokenFile { token = try Self.readToken(tokenFile) }
            var request: CurlRequest = CurlRequest("GET", url)
            if let token { request.headers = [("Authorization", token)] }
            let issuer: String = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
            let response: CurlResponse = try Self.send(request, to: issuer, over: transport)
            let fields: JSONValue? = try? JSONValue(parsing: response.body)
            return try Self.grant(from: issuer, status: response.status, token: token) {
                (fields?[$0] ?? fields?[$0.lowercased()])?.string
            }
        }
    }

    private static func readToken(_ path: String) throws(BackupError) -> String {
        let bytes: [UInt8]
        do throws(SystemError) { bytes = try Files.open(path, .read).read(at: 0, count: 64 << 10) } catch {
            throw BackupError("can't read the token in \(path): \(error.reason)")
        }
        let token: String = secretText(bytes)
        guard !token.isEmpty else { throw BackupError("the token file \(path) is empty") }
        return token
    }

    private static func send(_ request: CurlRequest, to issuer: String, over transport: S3Transport)
        throws(BackupError) -> CurlResponse
    {
        var limited: CurlRequest = request
        limited.connectTimeout = .seconds(10)
        limited.stallTimeout = .seconds(10)
        limited.responseLimit = 1 << 20
        do throws(S3Error) { return try transport.perform(limited) } catch {
            throw BackupError("no credentials from \(issuer): \(error)")
        }
    }

    private static func grant(from issuer: String, status: Int, token: String?, field: (String) -> String?)
        throws(BackupError) -> S3Role.Grant
    {
        guard status == 200 else {
            let parts: [String] = ["\(status)", field("Code"), field("Message")].compactMap(\.self)
            let reason: String = redacting(token, in: parts.joined(separator: " "))
            throw BackupError("no credentials from \(issuer): \(reason.prefix(200))")
        }
        guard let key = field("AccessKeyId"), let secret = field("SecretAccessKey"),
            let session = field("Token"),
            let expiry = field("Expiration").flatMap({ parseTimestamp(Array($0.utf8)) })
        else { throw BackupError("no credentials from \(issuer): the response is incomplete") }
        return S3Role.Grant(
            credentials: S3Credentials(key: key, secret: secret, token: session), expiry: expiry)
    }
}

/// Caches a role's temporary credentials, and renews them before they expire.
final class S3Role: Sendable, Equatable {
    struct Grant: Sendable {
        let credentials: S3Credentials
        let expiry: WallTime
    }

    private struct State {
        var grant: Grant?
        /// When the next renewal is due, in milliseconds of the wall clock.
        var renewal: Int64 = 0
        var fetches: Int = 0
        var failure: BackupError?
    }

    private static let marginMilliseconds: Int64 = 600_000
    private static let retryMilliseconds: Int64 = 10_000

    private let fetch: @Sendable () throws(BackupError) -> Grant
    private let state: Mutex<State> = Mutex(State())
    /// Held during a request, so that all threads together send only one.
    private let fetching: Mutex<Void> = Mutex(())

    init(fetch: @escaping @Sendable () throws(BackupError) -> Grant) { self.fetch = fetch }

    static func == (left: S3Role, right: S3Role) -> Bool { left === right }

    func credentials(clock: () -> WallTime = Clock.wallTime) throws(BackupError) -> S3Credentials {
        let seen: State = state.withLock { $0 }
        if let grant = seen.grant, clock().milliseconds < seen.renewal { return grant.credentials }
        if let grant = seen.grant, clock() < grant.expiry {
            _ = fetching.withLockIfAvailable { _ in renew(after: seen.fetches, clock: clock) }
        } else {
            fetching.withLock { _ in renew(after: seen.fetches, clock: clock) }
        }
        let current: State = state.withLock { $0 }
        if let grant = current.grant { return grant.credentials }
        throw current.failure ?? BackupError("the bucket has rejected the role's credentials")
    }

    /// Forgets credentials that the store has rejected before their expiry.
    func discard(_ rejected: S3Credentials) {
        state.withLock { if $0.grant?.credentials == rejected { $0.grant = nil } }
    }

    private func renew(after fetches: Int, clock: () -> WallTime) {
        guard state.withLock({ $0.fetches }) == fetches else { return }
        let result: Result<Grant, BackupError> = Result { () throws(BackupError) in try fetch() }
        let now: Int64 = clock().milliseconds
        state.withLock { state in
            state.fetches += 1
            switch result {
            case .success(let grant):
                // If this machine's clock is ahead, new credentials seem to have expired. The store decides.
                let lifetime: Int64 = grant.expiry.milliseconds - now
                let wait: Int64 =
                    lifetime > 0
                    ? lifetime - min(lifetime / 2, Self.marginMilliseconds) : Self.retryMilliseconds
                (state.grant, state.renewal, state.failure) = (grant, now + wait, nil)
            case .failure(let error):
                let remaining: Int64 = (state.grant?.expiry.milliseconds ?? now) - now
                if remaining <= 0 { state.grant = nil }
                (state.renewal, state.failure) = (now + min(remaining / 2, Self.retryMilliseconds), error)
            }
        }
    }
}
