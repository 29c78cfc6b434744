import API
import Admission
import HTTP
import JSON
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Security
import Store
import Text
import Transport

/// Serves the cluster's CAs, admits the nodes that have a join token, and issues their certificates.
final class JoinEndpoint: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let responder: Responder
    private let permissions: PermissionChecker
    private let quorum: QuorumMonitor
    private let reads: AdmissionAdapter
    private let credentials: TLSCredentials?
    private let issuer: CredentialIssuer
    private let writes: WriteHandler

    /// What a joining node receives.
    struct Secrets {
        let serverSecrets: TLSCredentials?
        let issuer: CredentialIssuer
    }

    init(
        core: ReplicaCore, responder: Responder, permissions: PermissionChecker, quorum: QuorumMonitor,
        admissionHost: AdmissionAdapter, writes: WriteHandler, secrets: Secrets
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        inFlight = responder.inFlight
        self.responder = responder
        self.permissions = permissions
        self.quorum = quorum
        reads = admissionHost
        credentials = secrets.serverSecrets
        issuer = secrets.issuer
        self.writes = writes
    }

    private var cluster: ClusterCertificate? { configuration.tls?.cluster }

    func serve(_ plan: JoinPlan, on handle: RequestHandle) {
        guard !plan.isRead else { return respond(to: plan, on: handle) }
        // A token may just have been created or revoked, and a host added or removed, through another node.
        reads.readIndex(within: plan.timeout) { [weak self] failure in
            guard let self, transport.isWaiting(handle) else { return }
            guard let failure else { return respond(to: plan, on: handle) }
            responder.reject(handle, (failure as? Problem)?.code ?? .noQuorum, plan.traits)
        }
    }

    private func respond(to plan: JoinPlan, on handle: RequestHandle) {
        do throws(Problem) {
            guard plan.isRead || core.keyspace.supportsJoinTokens else {
                throw Problem(.upgradeUnfinished, "join tokens need format level 6: finish the upgrade first")
            }
            switch plan.action {
            case .authorities(let withHistory):
                let pem: [UInt8] = try authorities(withHistory: withHistory)
                responder.send(
                    handle,
                    responder.api.render(
                        authorities: pem, traits: plan.traits, context: core.responseContext()))
            case .createToken(let make): issuer.issue(make(cluster?.fingerprints.first), on: handle)
            case .join(let join): writes.write(try join.write(try action(of: join, on: handle)), on: handle)
            case .certify(let key): responder.send(handle, try certificate(for: key, plan.traits, on: handle))
            }
        } catch {
            responder.send(
                handle, responder.api.problem(error, traits: plan.traits, context: core.responseContext()))
        }
    }

    private func authorities(withHistory: Bool) throws(Problem) -> [UInt8] {
        guard let pem = credentials?.authorities, !pem.isEmpty else {
            throw Problem(.featureDisabled, "this node has neither a cluster secret nor a file of CAs")
        }
        guard withHistory else { return pem }
        return pem + core.keyspace.authorityRecord.successions.flatMap { $0.certificates.utf8 }
    }

    /// Checks the token before anything is proposed, so that an anonymous client cannot write to the log.
    private func action(of join: JoinPlan.Join, on handle: RequestHandle) throws(Problem) -> JoinCluster {
        guard case .token(let id, let text) = join.credentials,
            let token = core.keyspace.joinToken(id, at: permissions.authTime),
            Crypto.constantTimeEquals(Crypto.digest(TokenFormat.joinSecret(text)), token.digest.bytes)
        else {
            throw Problem(
                .unauthenticated,
                "the join token is unknown, has expired or was revoked: create one with parley token create "
                    + "--join")
        }
        inFlight.last(on: handle)?.principal = Principal(user: token.user, token: id)
        inFlight.last(on: handle)?.audit(member: join.action.name)
        var action: JoinCluster = join.action
        action.token = id
        action.unreachable = quorum.health.doubtful
        if let key = join.publicKey {
            action.key = try fingerprint(of: key)
            _ = try host(of: action.url)
        } else if cluster != nil, !configuration.allowsInsecure,
            transport.connectionInfo(of: handle).certificate?.isNode != true
        {
            throw Problem(.invalid, "public_key is required, because the cluster has a secret")
        }
        if let risk = quorum.quorumRisk(in: .act(action.change(of: core.keyspace.memberList))) {
            throw Problem(.unsafeMembership, risk)
        }
        return action
    }

    /// Needs no credential, because the certificate is of use only with the private key that its member
    /// has registered. A host can therefore renew a certificate that has expired.
    private func certificate(for key: [UInt8], _ traits: RequestTraits, on handle: RequestHandle)
        throws(Problem) -> Response
    {
        guard let member = core.keyspace.certifiedHost(withKey: try fingerprint(of: key)) else {
            throw Problem(
                .memberNotFound, "no member has this key: the node was removed, or has never joined")
        }
        inFlight.last(on: handle)?.audit(member: member.name)
        let voters: [String] = core.keyspace.memberList.active.filter { $0.role == .voter }.map(\.url)
        guard let secret = cluster?.secret else {
            throw Problem(.notLeader, "\(configuration.name) lacks the secret, and issues no certificates")
                .with("issuers", .json(JSONValue.array(voters.map { .string($0) }).serialized()))
        }
        let hosts: [String] = [try host(of: member.url)]
        do throws(TLSError) {
            return responder.api.render(
                certificate: try secret.issueCertificate(publicKey: key, name: member.name, hosts: hosts),
                authorities: secret.authorities, issuers: voters, traits: traits,
                context: core.responseContext())
        } catch { throw Problem(.internal, error.description) }
    }

    private func fingerprint(of key: [UInt8]) throws(Problem) -> String {
        guard cluster != nil else {
            throw Problem(.featureDisabled, "this node has no cluster secret, so it issues no certificates")
        }
        do throws(TLSError) {
            return try AuthorityChain.fingerprint(ofPublicKey: key)
        } catch { throw Problem(.invalid, error.description) }
    }

    private func host(of url: String) throws(Problem) -> String {
        guard let parts = URLParts(url), parts.isEncrypted, CertificateAuthority.isHost(parts.host),
            !parts.host.contains("*")
        else { throw Problem(.invalid, "peer_url must be https, with one host name or address") }
        return parts.host
    }
}
