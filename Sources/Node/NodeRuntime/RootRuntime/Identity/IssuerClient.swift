import API
import Admission
import Curl
import HTTP
import JSON
import NodeSettings
import Platform
import Primitives
import Store
import Text

/// Makes the blocking requests to one issuer. It follows no redirect.
struct IssuerClient: Sendable {
    struct Discovery: Sendable {
        var metadata: IssuerMetadata = IssuerMetadata()
        /// Why a part of the issuer's documents is unusable. The rest is stored even so.
        var defect: Problem?
    }

    private static let timeout: Instant.TimeAmount = .seconds(4)
    /// The errors of RFC 6749, section 5.2. Any other text might repeat the code.
    private static let oauthErrors: Set<String> = [
        "invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type",
        "invalid_scope",
    ]

    let issuer: Issuer
    /// The node's `--issuer-token-file` options, by URL.
    let tokenFiles: [String: String]
    let proxy: IssuerProxy?

    func discover() throws(Problem) -> Discovery {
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
        var found: Discovery = try issuer.keys == nil ? keys(at: address("jwks_uri"), of: url) : Discovery()
        guard issuer.clientID != nil else { return found }
        // A defect in the endpoints must not keep withdrawn keys in use.
        do throws(Problem) {
            found.metadata.tokenEndpoint = try address("token_endpoint").text
            found.metadata.authorizationEndpoint = try address("authorization_endpoint").text
            found.metadata.features = Self.features(in: document)
            if document["userinfo_endpoint"]?.isNull == false {
                found.metadata.features.userInfoEndpoint = try address("userinfo_endpoint").text
            }
        } catch { found.defect = found.defect ?? error }
        return found
    }

    private static func features(in document: JSONValue) -> IssuerMetadata.Features {
        let methods: [JSONValue] = document["token_endpoint_auth_methods_supported"]?.elements ?? []
        var features: IssuerMetadata.Features = IssuerMetadata.Features()
        features.needsSecretInBody =
            methods.contains(.string("client_secret_post"))
            && !methods.contains(.string("client_secret_basic"))
        features.identifiesRedirects =
            document["authorization_response_iss_parameter_supported"]?.bool == true
        return features
    }

    /// Kubernetes names another address of itself, but a token goes only where the node's options say.
    private func keys(at location: IssuerURL, of url: IssuerURL) throws(Problem) -> Discovery {
        guard let file = tokenFiles[url.base] else { return try keys(from: location.text, tokenFile: nil) }
        do throws(Problem) {
            return try keys(from: url.origin + location.target, tokenFile: file)
        } catch {
            guard location.origin != url.origin else { throw error }
            return try keys(from: location.text, tokenFile: tokenFiles[location.base])
        }
    }

    private func keys(from url: String, tokenFile: String?) throws(Problem) -> Discovery {
        let text: String = String(decoding: try get(url, tokenFile: tokenFile), as: UTF8.self)
        var found: Discovery = Discovery()
        do throws(IdentityError) {
            _ = try KeySet(validating: text)
            found.metadata.keys = text
        } catch {
            let defect: Problem = unavailable("the keys at \(url) \(error.reason)")
            // Unlike an error page, a key set withdraws the earlier keys even if none of its own is usable.
            guard (try? JSONValue(parsing: text))?["keys"] != nil else { throw defect }
            found.metadata.keys = KeySet.empty
            found.defect = defect
        }
        return found
    }

    /// Returns the ID token for an authorization code, and the claims that only UserInfo may have.
    func redeem(_ signOn: SignOn, at endpoint: String, _ features: IssuerMetadata.Features) throws(Problem)
        -> (token: Redacted, userInfo: UserInfo)
    {
        let response: CurlResponse = try send(tokenRequest(signOn, at: endpoint, features))
        let json: JSONValue? = try? JSONValue(parsing: response.body)
        if response.status == 200, let token = json?["id_token"]?.string {
            let claims: UserInfo = userInfo(at: features.userInfoEndpoint, json?["access_token"]?.string)
            return (Redacted(Array(token.utf8)), claims)
        }
        guard 400...403 ~= response.status else {
            throw unavailable("\(endpoint) responded with status \(response.status) and no ID token")
        }
        let error: String = json?["error"]?.string ?? ""
        var cause: String = Self.oauthErrors.contains(error) ? error : "status \(response.status)"
        // Google reports a missing secret as an invalid request.
        if response.status == 401 || ["invalid_client", "invalid_request"].contains(error) {
            cause +=
                issuer.clientSecret == nil ? "; it may need a client secret" : "; check its client secret"
        }
        throw Problem(
            .unauthenticated, "the issuer '\(issuer.name)' refused the authorization code: \(cause)")
    }

    /// Authenticates the client in exactly one way (RFC 6749, section 2.3.1).
    private func tokenRequest(_ signOn: SignOn, at endpoint: String, _ features: IssuerMetadata.Features)
        -> CurlRequest
    {
        let client: [UInt8] = Array((issuer.clientID ?? "").utf8)
        var request: CurlRequest = CurlRequest("POST", endpoint)
        request.headers = [("Content-Type", "application/x-www-form-urlencoded")]
        var fields: [(name: String, value: [UInt8])] = [
            ("code", signOn.code.bytes), ("code_verifier", signOn.verifier.bytes),
            ("redirect_uri", Array(signOn.redirectURI.utf8)),
        ]
        if let secret = issuer.clientSecret, !features.needsSecretInBody {
            var pair: [UInt8] = []
            PercentEncoding.encode(client, into: &pair)
            pair.append(UInt8(ascii: ":"))
            PercentEncoding.encode(secret.bytes, into: &pair)
            request.headers.append(("Authorization", "Basic \(Base64.text(pair))"))
        } else {
            fields.append(("client_id", client))
            if let secret = issuer.clientSecret { fields.append(("client_secret", secret.bytes)) }
        }
        var form: [UInt8] = Array("grant_type=authorization_code".utf8)
        for field in fields {
            form += "&\(field.name)=".utf8
            PercentEncoding.encode(field.value, into: &form)
        }
        request.body = form
        return request
    }

    private func userInfo(at endpoint: String?, _ accessToken: String?) -> UserInfo {
        guard let endpoint, let accessToken else { return .notOffered }
        var request: CurlRequest = CurlRequest("GET", endpoint)
        request.headers = [("Authorization", "Bearer \(accessToken)")]
        do throws(Problem) {
            let response: CurlResponse = try send(request)
            guard response.status == 200 else {
                throw unavailable("\(endpoint) responded with status \(response.status)")
            }
            return .response(response.body)
        } catch { return .failure(reason: error.detail) }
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
        // Plain http is for loopback only, and would show the proxy codes and secrets.
        if let proxy, request.url.hasPrefix("https:") {
            client.useProxy(String(decoding: proxy.url.bytes, as: UTF8.self), except: proxy.exceptions)
        }
        do throws(CurlError) { return try client.perform(bounded) } catch {
            throw unavailable("\(request.url): \(error.reason)")
        }
    }

    private func unavailable(_ reason: String) -> Problem {
        Problem(.issuerUnavailable, "the issuer '\(issuer.name)' is unavailable: \(reason)")
    }
}
