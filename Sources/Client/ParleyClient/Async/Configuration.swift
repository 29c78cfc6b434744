import Curl
import Glibc
import Primitives
import Text

extension AsyncParley {
    /// The settings of a client.
    public struct Configuration: Sendable {
        /// The nodes with their credentials, in the order in which they are tried.
        public var endpoints: [Endpoint]
        /// The deadline of a call, across all its attempts.
        public var timeout = Duration.seconds(10)
        /// The PEM file with the trusted certificate authorities; nil for the system's.
        public var caFile: String?
        /// The PEM files with the client's certificate and its private key.
        public var certificateFile, keyFile: String?
        /// A file with a JWT, which the client exchanges for tokens. It overrides the endpoints' tokens.
        public var identityFile: String?
        /// The binding to log in with, if the JWT matches several.
        public var binding: String?
        /// Which replicas of a namespace get requests directly, instead of through a relay.
        public var routing: RoutingMode = .auto
        /// Called when a long-running call, such as a watch or a worker, loses or regains its connection.
        public var onConnectionEvent: @Sendable (ConnectionEvent) -> Void = { _ in }

        /// Creates settings for these base URLs. `tokenFile` overrides `token`, and is read for each request,
        /// so that it can be rotated.
        public init(endpoints urls: [String], token: String? = nil, tokenFile: String? = nil) throws {
            do { endpoints = try Endpoint.list(urls.joined(separator: ",")).get() } catch {
                throw UsageError("the endpoint \(error)")
            }
            if let tokenFile {
                let source = TokenSource(token: try readToken(from: tokenFile)) {
                    try? readToken(from: tokenFile)
                }
                endpoints = endpoints.map { $0.with(tokenSource: source) }
            } else if let token {
                let token = try parseToken(Array(token.utf8), from: "the token setting")
                endpoints = endpoints.map { $0.with(token: token) }
            }
        }

        /// Reads the command line's environment variables. An empty variable counts as unset, except
        /// that an empty `PARLEY_NS` is an error.
        public static func fromEnvironment() throws -> Configuration {
            if let problem = removedTokenProblem(variable: variable) { throw UsageError(problem) }
            let file = variable("PARLEY_TOKEN_FILE")
            let identity: String? = variable("PARLEY_IDENTITY_FILE")
            // A credential that was inherited from a `parley` command yields to any other.
            let isOverridden = variable("PARLEY_AUTH_INHERITED") != nil && (file ?? identity) != nil
            let token = isOverridden ? nil : variable("PARLEY_AUTH_TOKEN")
            var configuration = try Configuration(
                endpoints: [variable("PARLEY_ENDPOINTS") ?? "http://127.0.0.1:7071"], token: token,
                tokenFile: token == nil ? file : nil)
            if getenv("PARLEY_NS") != nil {
                guard let name = variable("PARLEY_NS") else {
                    throw UsageError("PARLEY_NS is blank: name a namespace, or default")
                }
                let namespace: String = try checkedNamespace(name)
                configuration.endpoints = configuration.endpoints.map { $0.with(namespace: namespace) }
            }
            if let text = variable("PARLEY_TIMEOUT") {
                guard let timeout = Instant.TimeAmount(parsing: Array(text.utf8)) else {
                    throw UsageError(
                        "PARLEY_TIMEOUT must be a duration such as 10s, not \(text.debugDescription)")
                }
                configuration.timeout = timeout.duration
            }
            if let text = variable("PARLEY_ROUTING") {
                guard let mode = RoutingMode(rawValue: text) else {
                    throw UsageError(
                        "PARLEY_ROUTING must be auto, advertised or off, not \(text.debugDescription)")
                }
                configuration.routing = mode
            }
            configuration.identityFile = (token ?? file) == nil ? identity : nil
            configuration.binding = variable("PARLEY_BINDING")
            configuration.caFile = variable("PARLEY_CA")
            configuration.certificateFile = variable("PARLEY_CLIENT_CERT")
            configuration.keyFile = variable("PARLEY_CLIENT_KEY")
            return configuration
        }

        func usingIdentity() throws -> Configuration {
            guard let identityFile else { return self }
            let file: IdentityFile = try IdentityFile(identityFile, binding: binding)
            let source: TokenSource = TokenSource(IdentityLogin(file, self))
            var configuration: Configuration = self
            configuration.endpoints = endpoints.map { $0.with(tokenSource: source) }
            return configuration
        }

        var tlsFiles: ClientFiles {
            var files = ClientFiles()
            (files.authorities, files.certificate, files.key) = (caFile, certificateFile, keyFile)
            return files.checkingRevocation()
        }

        func validate() throws {
            guard !endpoints.isEmpty else { throw UsageError("a client needs an endpoint") }
            guard timeout >= .milliseconds(1), timeout <= .seconds(86_400) else {
                throw UsageError("the timeout must be from 1 ms to 24 h, not \(timeout)")
            }
            for case let path? in [caFile, certificateFile, keyFile] where access(path, R_OK) != 0 {
                throw unreadable(path)
            }
        }
    }
}

/// Returns an error message if ignoring `PARLEY_TOKEN` would change the caller's identity.
package func removedTokenProblem(variable: (String) -> String?) -> String? {
    // The `parley lock` of 0.5.0 also passes its fencing token under this name.
    guard let value = variable("PARLEY_TOKEN"), value != variable("PARLEY_FENCING_TOKEN"),
        variable("PARLEY_AUTH_TOKEN") == nil || variable("PARLEY_AUTH_INHERITED") != nil
    else { return nil }
    return "PARLEY_TOKEN is no longer read: set PARLEY_AUTH_TOKEN instead"
}

private func variable(_ name: String) -> String? {
    getenv(name).map { String(cString: $0).trimmingWhitespace() }.flatMap { $0.isEmpty ? nil : $0 }
}

func unreadable(_ path: String, code: Int32 = errno) -> AsyncParley.UsageError {
    AsyncParley.UsageError("cannot read \(path): \(String(cString: strerror(code)))")
}

private let maxTokenBytes = 4_096

private func readToken(from path: String) throws -> String {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
    guard descriptor >= 0 else { throw unreadable(path) }
    defer { close(descriptor) }
    var bytes = [UInt8](repeating: 0, count: maxTokenBytes + 1)
    let count = read(descriptor, &bytes, bytes.count)
    guard count >= 0 else { throw unreadable(path) }
    return try parseToken(Array(bytes[..<count]), from: path)
}

private func parseToken(_ bytes: [UInt8], from origin: String) throws -> String {
    let token = secretText(bytes)
    guard bytes.count <= maxTokenBytes, !token.isEmpty, token.utf8.allSatisfy({ $0 > 32 && $0 < 127 }) else {
        throw AsyncParley.UsageError("\(origin) does not contain a token")
    }
    return token
}
