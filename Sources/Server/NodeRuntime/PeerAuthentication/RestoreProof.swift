import Cryptography
import Primitives
import Store

/// Lets a node recognise a cluster that was restored from one of its backups.
///
/// Such a cluster has a new peer secret, but the same administrators. Their credential hashes are in the
/// backup and are never served, so they can key a proof that no other user can compute.
struct RestoreProof: Sendable, Equatable {
    static let header = "Parley-Peer-Restore"
    /// The maximum number of proofs. It bounds the header size and the work per request.
    static let maxProofs = 8

    private var proofs: [String] = []
    private var isRestored = false

    init() {}

    /// - Parameter isRestored: whether this node's cluster was restored from a backup.
    init(_ access: Access, isRestored: Bool) {
        let passwords = access.users.values.filter(\.isAdministrator).compactMap { user in
            user.password.map { (createdAt: user.createdAt, hash: $0.bytes) }
        }
        let tokens = access.tokens.values.filter {
            $0.expiresAt == nil && $0.isUnrestricted && access.users[$0.user]?.isAdministrator == true
        }
        // The oldest credentials are the most likely to exist in both the original and the restored cluster.
        let credentials = (passwords + tokens.map { (createdAt: $0.createdAt, hash: $0.digest.bytes) })
            .sorted { ($0.createdAt, fnv1a($0.hash)) < ($1.createdAt, fnv1a($1.hash)) }
        proofs = credentials.prefix(Self.maxProofs).map {
            hexadecimal(Crypto.hmac(Array("parley restored history".utf8), key: $0.hash).prefix(16))
        }
        self.isRestored = isRestored
    }

    /// The value of ``header`` in requests to peers. Only a restored cluster sends one.
    var headerValue: String? { isRestored && !proofs.isEmpty ? proofs.joined(separator: ",") : nil }

    /// Whether the sender of this header value shares an administrator's credential with this node.
    func accepts(_ value: ArraySlice<UInt8>) -> Bool {
        value.split(separator: UInt8(ascii: ","), maxSplits: Self.maxProofs).contains { shown in
            proofs.contains { Crypto.constantTimeEquals(shown, Array($0.utf8)) }
        }
    }
}
