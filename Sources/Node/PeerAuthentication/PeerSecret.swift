import Cryptography
import JSON
import Platform
import Primitives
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

        /// Whether a node that has the secret `other` should switch to this one. The order is total, so all
        /// nodes converge. Other things being equal, the older secret wins, because members that are down
        /// still have it.
        func supersedes(_ other: Summary) -> Bool {
            guard fingerprint != other.fingerprint else { return false }
            guard isConfidential == other.isConfidential else { return isConfidential }
            return (createdAt, fingerprint) < (other.createdAt, other.fingerprint)
        }
    }

    /// The secret, as 64 hexadecimal digits.
    package let text: Redacted
    package let summary: Summary
    /// The value that requests carry to prove knowledge of the secret. The key that encrypts datagrams cannot
    /// be derived from it.
    let proof: String

    init(_ text: [UInt8], createdAt: Int64, isConfidential: Bool) {
        self.text = Redacted(text)
        summary = Summary(
            fingerprint: Self.fingerprint(of: text), createdAt: createdAt, isConfidential: isConfidential)
        proof = hexadecimal(Crypto.hmac(Array("parley peer request".utf8), key: text).prefix(16))
    }

    static func generate(isConfidential: Bool) -> PeerSecret {
        PeerSecret(
            Array(hexadecimal(Crypto.random(32)).utf8), createdAt: Clock.wallTime().milliseconds,
            isConfidential: isConfidential)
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
        self.isRequired = isRequired
    }
}

/// The `peer-secret` file in a data directory: the secret on one line, and its metadata (``SecretOffer``) on
/// the next.
struct PeerSecretFile: Equatable {
    var secret: PeerSecret
    /// Whether peers must present the secret. It is stored in the file because a restarting node knows
    /// whether authentication is enabled only after it has applied its log.
    var isRequired: Bool

    func write(to directory: String) throws(SystemError) {
        let (path, temporary) = (Self.path(in: directory), Self.path(in: directory) + ".part")
        let offer = SecretOffer(summary: secret.summary, isRequired: isRequired)
        try? Files.remove(temporary)
        let file = try Files.open(temporary, .create)
        try file.write(secret.text.bytes + [10] + offer.encode() + [10], at: 0)
        try file.sync()
        try Files.rename(temporary, to: path)
        try Files.syncDirectory(directory)
    }

    private static func path(in directory: String) -> String { directory + "/peer-secret" }
}

extension PeerSecretFile {
    /// Returns nil if the file is missing or damaged: the node then gets the secret from a peer.
    init?(in directory: String) {
        guard let file = try? Files.open(Self.path(in: directory), .read),
            let lines = try? file.read(at: 0, count: min(Int(file.size()), 1_024)).split(separator: 10),
            lines.count == 2, let offer = SecretOffer(decoding: Array(lines[1]))
        else { return nil }
        secret = PeerSecret(
            Array(lines[0]), createdAt: offer.summary.createdAt, isConfidential: offer.summary.isConfidential)
        isRequired = offer.isRequired
        guard secret.summary == offer.summary else { return nil }
    }
}
