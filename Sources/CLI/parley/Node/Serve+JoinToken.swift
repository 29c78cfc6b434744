// How `parley serve` uses a join token.

import CLISupport
import Commands
import Glibc
import Logging
import NodeServices
import NodeSettings
import ParleyClient
import Primitives
import Security

extension Serve {
    /// Whether the node has neither the secret nor a certificate of its own, and gets one from its cluster.
    func isCertifiedByCluster(_ environment: Environment) throws(CommandFailure) -> Bool {
        guard try encryption.secretPath(environment) == nil,
            try environment.value(encryption.tlsCert, "PARLEY_TLS_CERT") == nil,
            let directory: String = try environment.value(identity.dataDir, "PARLEY_DATA_DIR")
        else { return false }
        let seeds: String? = try environment.value(joining.join, "PARLEY_JOIN")
        if !HostCertificate.exists(in: directory) {
            guard access(directory + "/identity", F_OK) != 0 else { return false }
            // A member of a cluster without TLS rejoins without a token, so that may be gone.
            let needsToken: Bool = joining.tokenFile != nil || seeds?.contains("https://") == true
            let token: JoinToken? =
                needsToken ? try JoinToken(in: environment) : (try? JoinToken(in: environment))
            guard token?.authority != nil else { return false }
        }
        guard seeds != nil else {
            throw .usage("this node needs --join with the URLs of the voters, or its cluster's --secret-file")
        }
        guard try environment.value(joining.as, "PARLEY_AS") != .voter else {
            throw .usage("--as voter: a voter needs --secret-file; with a join token, the node is a host")
        }
        return true
    }
}

extension Serve.Joining {
    /// Returns the environment with `--token-file` as its only credential, if that is given.
    func withToken(_ environment: Environment) -> Environment {
        guard let tokenFile else { return environment }
        let others: Environment = environment.withoutCredentials
        return Environment { $0 == CredentialVariable.file ? tokenFile : others.verbatim($0) }
    }

    /// Gets the certificate of a node that needs one from its cluster, and returns how the node is added.
    func prepare(_ configuration: inout NodeConfiguration, _ environment: Environment, _ log: Logger) throws
        -> JoinHandler
    {
        // A member needs no token, so its file may be gone.
        let token: JoinToken? = try? JoinToken(in: environment)
        if token != nil { configuration.joinAuthorization = { nil } }
        if let tls = configuration.tls, tls.cluster == nil, tls.certificate.isEmpty {
            return try certify(&configuration, token, log)
        }
        guard let token, configuration.tls?.cluster?.secret == nil else {
            // The secret makes its holder an administrator.
            let own: Environment = token == nil ? environment : environment.withoutCredentials
            return { [configuration] urls, replaced, reusesURL in
                try join(through: urls, replacing: replaced, reusesURL: reusesURL, configuration, own, log)
            }
        }
        configuration.joinsWithToken = true
        let role: Role = try environment.value(`as`, "PARLEY_AS") ?? .voter
        return { [configuration] urls, replaced, _ in
            var mayHaveJoined: Bool = false
            try NodeConnection.first(
                of: urls, within: JoinToken.timeout, onWait: { log.warning("can't join yet: \($0)") }
            ) { url throws(CommandFailure) in
                let isPinned: Bool = token.authority != nil && !url.hasPrefix("https://")
                guard !isPinned else {
                    throw .usage("--join: the token is for a cluster with https, not \(url)")
                }
                try token.join(
                    through: NodeConnection(url), as: role, replacing: replaced, publicKey: nil,
                    configuration,
                    mayHaveJoined: &mayHaveJoined)
            }
        }
    }

    private func certify(_ configuration: inout NodeConfiguration, _ token: JoinToken?, _ log: Logger)
        throws(CommandFailure) -> JoinHandler
    {
        let host: HostCertificate = try HostCertificate(configuration, log)
        let certificate: ClusterCertificate = try host.load(token: token, replacing: configuration.replaces)
        configuration.tls?.cluster = certificate
        configuration.replaces = nil
        configuration.joinsWithToken = true
        configuration.renewCertificate = { host.renew(certificate, through: $0) }
        return { urls, _, _ in
            // The node that was asked may only be behind, so the search goes on after a failure.
            do throws(CommandFailure) {
                if let token { try host.rejoin(certificate, token: token, through: urls) }
            } catch { log.warning("can't join again: \(error.message)") }
        }
    }
}
