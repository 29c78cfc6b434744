import COpenSSL
public import Primitives
import Synchronization

/// A node's certificate from the authority of the cluster's secret, and the trusted authorities. A node that
/// has the secret issues the certificate itself, and any other gets it from such a node.
public final class ClusterCertificate: Sendable, Equatable {
    /// What a node presents and trusts. A change creates a new instance.
    final class Current: Sendable {
        let identity: Identity
        let authorities: [Certificate]
        let pem: [UInt8]

        init(_ keyPair: KeyPair, authorities pem: [UInt8]) throws(TLSError) {
            identity = try Identity(
                certificate: try PEM(keyPair.certificate, source: "the node's certificate"),
                key: try PEM(keyPair.key, source: "the node's key"))
            authorities = try PEM(pem, source: "the cluster's authorities").certificates()
            self.pem = pem
        }
    }

    private struct State {
        var current: Current
        var secret: ClusterSecret?
        var memberHost: String?
        var isRemoved: Bool = false
        var failure: String?
        /// The digest of the secret file when it was last found valid.
        var fileDigest: [UInt8] = []
    }

    /// The path of the secret file; nil if the node has no secret.
    public let secretFile: String?
    private let name: String
    private let hosts: [String]
    /// A pipe can be read only once.
    private let rereadsFile: Bool
    private let state: Mutex<State>

    /// Reads the secret file, and issues the first certificate.
    public init(secretFile: String, name: String, hosts: [String]) throws(TLSError) {
        let secret: ClusterSecret = try ClusterSecret(file: secretFile)
        let current: Current = try Current(
            try secret.makeNodeKeyPair(name: name, hosts: hosts), authorities: secret.authorities)
        self.secretFile = secretFile
        self.name = name
        self.hosts = hosts
        rereadsFile = PEMFile("secret file", secretFile).isRegular
        state = Mutex(State(current: current, secret: secret))
    }

    /// Uses a certificate that another node has issued. It may have expired.
    public init(_ keyPair: KeyPair, authorities: [UInt8]) throws(TLSError) {
        let current: Current = try Current(keyPair, authorities: authorities)
        secretFile = nil
        name = ""
        hosts = []
        rereadsFile = false
        state = Mutex(State(current: current))
    }

    /// Compares by identity.
    public static func == (left: ClusterCertificate, right: ClusterCertificate) -> Bool { left === right }

    var current: Current { state.withLock { $0.current } }
    /// The last valid content of the secret file.
    public var secret: ClusterSecret? { state.withLock { $0.secret } }
    /// The trusted authorities in PEM.
    public var authorities: [UInt8] { current.pem }
    /// The fingerprints of the trusted authorities. The first one issues.
    public var fingerprints: [String] { current.authorities.map(\.fingerprint) }
    /// When the certificate expires.
    public var expiry: WallTime { current.identity.leaf.notAfter }

    /// Why the certificate was not renewed, or the secret file was rejected.
    public var failure: String? {
        get { state.withLock { $0.failure } }
        set { state.withLock { $0.failure = newValue } }
    }

    /// Whether the node knows that it is no longer a member. It then renews nothing.
    public var isRemoved: Bool {
        get { state.withLock { $0.isRemoved } }
        set { state.withLock { $0.isRemoved = newValue } }
    }

    /// Whether a third of the certificate's lifetime is over, the clock was set back before its start, it is
    /// not from the first authority, or it lacks the host of the member's URL.
    public func needsRenewal(at now: WallTime) -> Bool {
        let (current, host, isRemoved) = state.withLock { ($0.current, $0.memberHost, $0.isRemoved) }
        let leaf: Certificate = current.identity.leaf
        let left: Int64 = leaf.notAfter.milliseconds - now.milliseconds
        let isDue: Bool =
            left <= Int64(ClusterSecret.certificateDays) * 86_400_000 * 2 / 3 || now < leaf.notBefore
            || X509_check_issued(current.authorities[0].pointer, leaf.pointer) != X509_V_OK
            || host.map(leaf.isValid(forHost:)) == false
        return isDue && !isRemoved
    }

    /// Replaces the certificate of a node without the secret. New connections use it within two seconds.
    public func replace(_ keyPair: KeyPair, authorities: [UInt8]) throws(TLSError) {
        let new: Current = try Current(keyPair, authorities: authorities)
        let store: TrustStore = try TrustStore(new.authorities, revocationLists: [])
        do throws(VerificationError) {
            _ = try store.verify(new.identity.chain, for: .server)
        } catch {
            throw TLSError(line: "cannot use the new certificate: \(error)")
        }
        state.withLock { ($0.current, $0.failure) = (new, nil) }
    }

    func setMemberHost(_ host: String?) {
        let valid: String? = host.flatMap { CertificateAuthority.isHost($0) ? $0 : nil }
        state.withLock { $0.memberHost = valid }
    }

    /// On a node with the secret, reads the file again, and renews the certificate if that is due.
    func refresh(at now: WallTime) {
        guard let secretFile, let old = secret else { return }
        var (secret, failure): (ClusterSecret, String?) = (old, nil)
        var digest: [UInt8] = state.withLock { $0.fileDigest }
        do throws(TLSError) {
            let file: PEMFile = PEMFile("secret file", secretFile)
            if rereadsFile, case let bytes = try file.bytes(), Crypto.digest(bytes) != digest {
                secret = try ClusterSecret(bytes, source: file.description)
                digest = Crypto.digest(bytes)
            }
        } catch {
            // Renewals go on with the previous secret, so that a damaged file does not stop the node.
            failure = error.description
        }
        do throws(TLSError) {
            if secret != old || needsRenewal(at: now) { try issue(with: secret) }
            state.withLock { $0.fileDigest = digest }
        } catch {
            failure = "cannot renew the node's certificate: \(error)"
        }
        self.failure = failure
    }

    private func issue(with secret: ClusterSecret) throws(TLSError) {
        let extra: [String] = state.withLock { $0.memberHost }.map { hosts.contains($0) ? [] : [$0] } ?? []
        let keyPair: KeyPair =
            isRemoved
            ? try current.identity.keyPair() : try secret.makeNodeKeyPair(name: name, hosts: hosts + extra)
        let new: Current = try Current(keyPair, authorities: secret.authorities)
        state.withLock { ($0.current, $0.secret) = (new, secret) }
    }
}
