import JSON
import Platform
import Primitives
import Security
package import Store

/// The secret that a cluster generates so that its nodes can authenticate each other. It is not part of the
/// replicated state, so backups and snapshots don't reveal it.
package struct PeerSecret: Sendable, Equatable {
    /// The public metadata of a secret.
    package struct Summary: Sendable, Equatable {
        package var fingerprint: String
        /// When the secret was generated, in milliseconds since 1970.
        var createdAt: Int64
        /// Whether the secret was generated while all peer URLs were `https`, and so was never sent
        /// unencrypted.
        package var isConfidential: Bool
        /// Increases with each replacement, from the first removal of a member on.
        package var epoch: Int64 = 0
        package var revocation: Revocation?

        /// Whether a node that has the secret `other` should switch to this one. The order is total, so all
        /// nodes converge. Other things being equal, the older secret wins, because members that are down
        /// still have it.
        func supersedes(_ other: Summary) -> Bool {
            guard fingerprint != other.fingerprint else { return false }
            guard epoch == other.epoch else { return epoch > other.epoch }
            guard isConfidential == other.isConfidential else { return isConfidential }
            return (createdAt, fingerprint) < (other.createdAt, other.fingerprint)
        }
    }

    private static let maxPredecessors: Int = 64

    /// The secret, as 64 hexadecimal digits.
    package let text: Redacted
    package internal(set) var summary: Summary
    /// The value that requests carry to prove knowledge of the secret. The key that encrypts datagrams cannot
    /// be derived from it.
    let proof: String
    /// The proofs of the secrets that this one replaced, oldest first. They show a node that has one of those
    /// that this secret is its cluster's, even if it knows none of the current members.
    var predecessors: [String] = []

    init(_ text: [UInt8], createdAt: Int64, isConfidential: Bool) {
        self.text = Redacted(text)
        summary = Summary(
            fingerprint: Self.fingerprint(of: text), createdAt: createdAt, isConfidential: isConfidential)
        proof = hexadecimal(Crypto.hmac(Array("parley peer request".utf8), key: text).prefix(16))
    }

    static func generate(isConfidential: Bool) -> PeerSecret {
        PeerSecret(randomText(), createdAt: Clock.wallTime().milliseconds, isConfidential: isConfidential)
    }

    static func randomText() -> [UInt8] { Array(hexadecimal(Crypto.random(32)).utf8) }

    func successor(revoking revocation: Revocation, isConfidential: Bool) -> PeerSecret {
        var next: PeerSecret = .generate(isConfidential: isConfidential)
        next.summary.epoch = min(summary.epoch, .max - 1) + 1
        next.summary.revocation = revocation
        next.predecessors = Array((predecessors + [proof]).suffix(Self.maxPredecessors))
        return next
    }

    func succeeds(_ old: PeerSecret) -> Bool {
        summary.epoch > old.summary.epoch
            && predecessors.contains { Crypto.constantTimeEquals(Array($0.utf8), Array(old.proof.utf8)) }
    }

    static func fingerprint(of text: [UInt8]) -> String {
        hexadecimal(Crypto.hmac(Array("parley peer fingerprint".utf8), key: text).prefix(16))
    }
}

/// A node's response to `GET /peer/secret`.
package struct SecretOffer: Sendable, Equatable {
    package var summary: PeerSecret.Summary
    /// Whether the node requires its peers to present the secret.
    var isRequired: Bool

    func encode() -> [UInt8] {
        var json = JSONWriter()
        json.beginObject()
        json.field("fingerprint", summary.fingerprint)
        json.field("created_at", String(summary.createdAt))
        json.field("confidential", summary.isConfidential)
        json.field("required", isRequired)
        if let revocation = summary.revocation {
            json.field("epoch", summary.epoch)
            json.field("revoked", revocation.description)
        }
        json.endObject()
        return json.take()
    }
}

extension SecretOffer {
    init?(decoding body: [UInt8]) {
        guard let json = try? JSONValue(parsing: body), let fingerprint = json["fingerprint"]?.string,
            let createdAt = json["created_at"]?.string.flatMap({ Int64($0) }),
            case .bool(let isConfidential)? = json["confidential"],
            case .bool(let isRequired)? = json["required"]
        else { return nil }
        summary = .init(fingerprint: fingerprint, createdAt: createdAt, isConfidential: isConfidential)
        summary.epoch = json["epoch"]?.integer ?? 0
        summary.revocation = json["revoked"]?.string.flatMap { Revocation($0) }
        self.isRequired = isRequired
    }
}

/// The `peer-secret` file in a data directory: the secret on one line, and its metadata (``SecretOffer``) on
/// the next. Each further line has a predecessor.
struct PeerSecretFile: Equatable {
    var secret: PeerSecret
    /// Whether peers must present the secret. It is stored in the file because a restarting node knows
    /// whether authentication is enabled only after it has applied its log.
    var isRequired: Bool

    func encode() -> [UInt8] {
        let offer: SecretOffer = SecretOffer(summary: secret.summary, isRequired: isRequired)
        let lines: [[UInt8]] =
            [secret.text.bytes, offer.encode()] + secret.predecessors.map { Array($0.utf8) }
        return lines.flatMap { $0 + [10] }
    }
}

extension PeerSecretFile {
    /// Returns nil if the file is damaged: the node then gets the secret from a peer.
    init?(decoding bytes: [UInt8]) {
        let lines: [ArraySlice<UInt8>] = bytes.split(separator: 10)
        guard lines.count >= 2, let offer = SecretOffer(decoding: Array(lines[1])) else { return nil }
        secret = PeerSecret(
            Array(lines[0]), createdAt: offer.summary.createdAt, isConfidential: offer.summary.isConfidential)
        isRequired = offer.isRequired
        guard secret.summary.fingerprint == offer.summary.fingerprint else { return nil }
        secret.summary = offer.summary
        secret.predecessors = lines.dropFirst(2).map { String(decoding: $0, as: UTF8.self) }
    }
}

/// A credential in the data directory.
struct CredentialFile {
    private let directory: String
    private let path: String
    /// Empty if the file is missing or unreadable.
    private(set) var contents: [UInt8] = []

    init(_ name: String, in directory: String) {
        self.directory = directory
        path = directory + "/" + name
        guard let file = try? Files.open(path, .read) else { return }
        contents = (try? file.read(at: 0, count: min(Int(file.size()), PeerKeyring.maxBodyBytes))) ?? []
    }

    mutating func save(_ bytes: [UInt8]) throws(SystemError) {
        guard bytes != contents else { return }
        let temporary: String = path + ".part"
        try? Files.remove(temporary)
        let file = try Files.open(temporary, .create)
        try file.write(bytes, at: 0)
        try file.sync()
        try Files.rename(temporary, to: path)
        try Files.syncDirectory(directory)
        contents = bytes
    }
}
