// Finds a client command's credential in a file or the environment. A credential is never a command-line
// argument, because every user of the machine can read those.

import Glibc
import ParleyClient
import Platform
import Primitives
import Synchronization
import Text

/// The environment variables that carry credentials.
package enum CredentialVariable {
    package static let token = "PARLEY_AUTH_TOKEN"
    package static let file = "PARLEY_TOKEN_FILE"
    package static let identity: String = "PARLEY_IDENTITY_FILE"
    /// No longer read. It may still hold a credential, so children do not inherit it.
    package static let removed: String = "PARLEY_TOKEN"
    /// Set if ``token`` was set by a parent `parley` process rather than by the user. Any other credential
    /// variable that the child script sets then takes precedence over ``token``.
    package static let inherited = "PARLEY_AUTH_INHERITED"
}

extension Environment {
    /// This environment without any credential.
    package var withoutCredentials: Environment {
        without(
            CredentialVariable.token, CredentialVariable.removed, CredentialVariable.file,
            CredentialVariable.identity)
    }

    /// This environment with an identity file as its only credential.
    package func with(identityFile: String) -> Environment {
        let others: Environment = withoutCredentials
        return Environment { $0 == CredentialVariable.identity ? identityFile : others.verbatim($0) }
    }

    /// The binding with which an identity file logs in.
    package var binding: String? { self["PARLEY_BINDING"]?.trimmingWhitespace() }

    /// The identity file, unless a token takes precedence.
    var identityFile: String? {
        credentialVariable == CredentialVariable.identity ? self[CredentialVariable.identity] : nil
    }

    /// The variable that supplies the credential if no flag does.
    var credentialVariable: String? {
        let primary = self[CredentialVariable.token].map { _ in CredentialVariable.token }
        let others = [CredentialVariable.file, CredentialVariable.identity].first { self[$0] != nil }
        return self[CredentialVariable.inherited] == nil ? primary ?? others : others ?? primary
    }

    /// The endpoints with the credential from `tokenFile`, or else from the environment.
    func authenticated(_ endpoints: [Endpoint], tokenFile: String?, timeout: DurationArgument? = nil)
        throws(CommandFailure) -> [Endpoint]
    {
        if tokenFile == nil, let problem = removedTokenProblem(variable: { self[$0] }) {
            throw .usage(problem)
        }
        if tokenFile == nil, let identityFile {
            let source: TokenSource = try IdentitySources.source(
                identityFile, binding: binding, at: endpoints, timeout: requestTimeout(timeout))
            return endpoints.map { $0.with(tokenSource: source) }
        }
        let variable = credentialVariable
        if let path = tokenFile ?? (variable == CredentialVariable.file ? self[CredentialVariable.file] : nil)
        {
            let source = try TokenFile.source(path)
            return endpoints.map { $0.with(tokenSource: source) }
        }
        guard let variable, let text = self[variable] else { return endpoints }
        let token = try TokenFile.token(in: text.rawBytes, from: variable)
        return endpoints.map { $0.with(token: token) }
    }
}

private enum IdentitySources {
    /// A command may create several clients, which share one login. The key is the path and the URLs.
    private static let sources: Mutex<[[String]: TokenSource]> = Mutex([:])

    /// Returns a source that has logged in, so that every command reports a refusal in the same way.
    static func source(
        _ path: String, binding: String?, at endpoints: [Endpoint], timeout: Instant.TimeAmount
    ) throws(CommandFailure) -> TokenSource {
        let key: [String] = [path] + endpoints.map(\.url)
        if let source = sources.withLock({ $0[key] }) { return source }
        do {
            let source: TokenSource = try TokenSource(
                identityFile: path, binding: binding, endpoints: endpoints,
                timeout: .nanoseconds(timeout.nanoseconds))
            try source.identity?.blockUntilReady()
            sources.withLock { $0[key] = source }
            return source
        } catch { throw CommandFailure(ofLogin: error) }
    }
}

extension CommandFailure {
    /// A login with an identity file failed. Its exit code must not suggest that a key is missing.
    package init(ofLogin error: any Error) {
        self.init((error as? ClientError)?.isTemporary == true ? .unavailable : .failure, "\(error)")
    }
}

enum TokenFile {
    /// Caches the tokens read from pipes, by path: a pipe can be read only once, but a command may create
    /// several clients.
    private static let pipes = Mutex<[String: TokenSource]>([:])

    /// Returns a token source for the path. A regular file is read again when it changes; a pipe or a
    /// descriptor is read only once.
    static func source(_ path: String) throws(CommandFailure) -> TokenSource {
        if isRereadable(path) {
            return TokenSource(token: try read(path), file: absolutePath(path)) { try? read(path) }
        }
        if let source = pipes.withLock({ $0[path] }) { return source }
        let source = TokenSource(token: try read(path), file: nil, gracePeriod: .zero) { nil }
        pipes.withLock { $0[path] = source }
        return source
    }

    private static func read(_ path: String) throws(CommandFailure) -> String {
        let bytes = try withSystemErrors("can't read the token in \(path)") { () throws(SystemError) in
            let input = try openInput(path)
            return try Terminal.readAll(input.number, limit: 4_096) ?? []
        }
        return try token(in: bytes, from: path)
    }

    /// The token without a byte order mark and surrounding white space.
    static func token(in bytes: [UInt8], from origin: String) throws(CommandFailure) -> String {
        let text = secretText(bytes).filter { !$0.isNewline }
        guard !text.isEmpty, text.utf8.allSatisfy({ (33...126).contains($0) }) else {
            throw .usage("\(origin) does not contain a token: create one with parley login")
        }
        return text
    }
}

/// Returns an absolute form of `path`. Symbolic links are not resolved, because token rotation may repoint
/// them.
package func absolutePath(_ path: String) -> String {
    guard !path.hasPrefix("/"), let directory = getcwd(nil, 0) else { return path }
    defer { free(directory) }
    return String(rawBytes: Array(UnsafeRawBufferPointer(start: directory, count: strlen(directory))))
        + "/" + path
}
