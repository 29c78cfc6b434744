import API
import Curl
import HTTP
import JSON
import JWT
import Platform
import Primitives
import Store
import Text

/// Makes the blocking requests to one issuer. It follows no redirect.
struct IssuerClient: Sendable {
    private static let timeout: Instant.TimeAmount = .seconds(4)
    /// The errors of RFC 6749, section 5.2. Any other text might repeat the code.
    private static let oauthErrors: Set<String> = [
        "invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type",
        "invalid_scope",
    ]

    let issuer: Issuer
    /// The node's `--issuer-token-file` options, by URL.
    let tokenFiles: [String: String]

    func discover() throws(Problem) -> IssuerMetadata {
        guard let url = IssuerURL(issuer.url) else { throw unavailable("its URL \(IssuerURL.rule)") }
        // The whole URL must match, because another path on that server may be a proxy.
        let body: [UInt8] = try get(
            url.base + "/.well-known/openid-configuration", tokenFile: tokenFiles[url.base])
        guard let document = try? JSONValue(parsing: body), let name = document["issuer"]?.string else {
            throw unavailable("its discovery document is not a JSON object with the member issuer")
        }
        guard issuer.isKnown(as: name) else {
            throw unavailable(
                "it calls itself \(IssuerURL(name)?.text ?? "by a name"), which is not its URL or an alias")
        }
        func address(_ member: String) throws(Problem) -> IssuerURL {
            guard let found = IssuerURL(document[member]?.string ?? ""), url.isLoopback || !found.isLoopback
            else {
                throw unavailable("its discovery document has no \(member) with a remote https URL")
            }
            return found
        }
        var metadata: IssuerMetadata = IssuerMetadata()
        if issuer.keys == nil { metadata.keys = try keys(at: address("jwks_uri"), of: url) }
        if issuer.clientID != nil {
            metadata.authorizationEndpoint = try address("authorization_endpoint").text
            metadata.tokenEndpoint = try address("token_endpoint").text
        }
        return metadata
    }

    /// Kubernetes names another address of itself, but a token goes only where the node's options say.
    private func keys(at location: IssuerURL, of url: IssuerURL) throws(Problem) -> String {
        guard let file = tokenFiles[url.base] else { return try keys(from: location.text, tokenFile: nil) }
        do throws(Problem) {
            return try keys(from: url.origin + location.target, tokenFile: file)
        } catch {
            guard location.origin != url.origin else { throw error }
            return try keys(from: location.text, tokenFile: tokenFiles[location.base])
        }
    }

    private func keys(from url: String, tokenFile: String?) throws(Problem) -> String {
        let text: String = String(decoding: try get(url, tokenFile: tokenFile), as: UTF8.self)
        do throws(IdentityError) { _ = try KeySet(validating: text) } catch {
            throw unavailable("the keys at \(url) \(error.reason)")
        }
        return text
    }

    /// Returns the ID token for an authorization code.
    func redeem(_ signOn: SignOn, at endpoint: String) throws(Problem) -> Redacted {
        let fields: [(name: String, value: [UInt8])] = [
            ("client_id", Array((issuer.clientID ?? "").utf8)), ("code", signOn.code.bytes),
            ("code_verifier", signOn.verifier.bytes), ("redirect_uri", Array(signOn.redirectURI.utf8)),
        ]
        var form: [UInt8] = Array("grant_type=authorization_code".utf8)
        for field in fields {
            form += "&\(field.name)=".utf8
            PercentEncoding.encode(field.value, into: &form)
        }
        var request: CurlRequest = CurlRequest("POST", endpoint, body: form)
        request.headers = [("Content-Type", "application/x-www-form-urlencoded")]
        let response: CurlResponse = try send(request)
        let json: JSONValue? = try? JSONValue(parsing: response.body)
        if response.status == 200, let token = json?["id_token"]?.string {
            return Redacted(Array(token.utf8))
        }
        guard 400...403 ~= response.status else {
            throw unavailable("\(endpoint) responded with status \(response.status) and no ID token")
        }
        let error: String = json?["error"]?.string ?? ""
        let cause: String = Self.oauthErrors.contains(error) ? error : "status \(response.status)"
        throw Problem(
            .unauthenticated, "the issuer '\(issuer.name)' refused the authorization code: \(cause)")
    }

    private func get(_ url: String, tokenFile: String?) throws(Problem) -> [UInt8] {
        var request: CurlRequest = CurlRequest("GET", url)
        if let tokenFile { request.headers = [("Authorization", "Bearer \(try token(in: tokenFile))")] }
        let response: CurlResponse = try send(request)
        guard response.status == 200 else {
            let hint: String = [401, 403].contains(response.status) ? "; see --issuer-token-file" : ""
            throw unavailable("\(url) responded with status \(response.status)\(hint)")
        }
        return response.body
    }

    private func token(in path: String) throws(Problem) -> String {
        do throws(SystemError) {
            let file: Descriptor = try Files.open(path, .read)
            let bytes: [UInt8] = try file.read(at: 0, count: WebToken.maxBytes)
            // A header must not contain line ends.
            return secretText(bytes).filter { ("!"..."~").contains($0) && $0.isASCII }
        } catch { throw unavailable("can't read its --issuer-token-file: \(error.reason)") }
    }

    private func send(_ request: CurlRequest) throws(Problem) -> CurlResponse {
        var bounded: CurlRequest = request
        bounded.connectTimeout = Self.timeout
        bounded.timeout = Self.timeout
        bounded.responseLimit = KeySet.maxBytes
        // Some providers' firewalls reject requests without this header.
        bounded.headers.append(("User-Agent", "parley"))
        var client: HTTPClient = HTTPClient()
        if let authorities = issuer.authorities { client.trust(only: authorities) }
        do throws(CurlError) { return try client.perform(bounded) } catch {
            throw unavailable("\(request.url): \(error.reason)")
        }
    }

    private func unavailable(_ reason: String) -> Problem {
        Problem(.issuerUnavailable, "the issuer '\(issuer.name)' is unavailable: \(reason)")
    }
}
