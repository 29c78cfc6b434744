package import Primitives
import Security
package import Store

/// Lets a node recognise a cluster that was restored from one of its backups.
///
/// The restored cluster has a new peer secret, but the same administrators. Their credential hashes are in
/// the backup and are never served, so they act as the shared key of the proof. The proof covers the restored
/// cluster's history ID (its random identity), so a captured proof is useless for any other ID.
package struct RestoreProof: Sendable, Equatable {
    static let header = "Parley-Peer-Restore"
    /// The maximum number of proofs in one header, which limits the header's size and the work to verify it.
    static let maxProofs = 8

    private var keys: [Redacted] = []
    /// The value of ``header`` in requests to peers. Only a restored cluster with authentication sends one.
    private(set) var headerValue: String?

    init() {}

    package init(_ access: Access, history: HistoryStamp) {
        let passwords = access.users.values.filter(\.isAdministrator).compactMap { user in
            user.password.map { (createdAt: user.createdAt, hash: $0) }
        }
        let tokens = access.tokens.explicit.values.filter {
            $0.expiresAt == nil && $0.isUnrestricted && access.users[$0.user]?.isAdministrator == true
        }
        // Use the oldest credentials, which the original and the restored cluster are most likely to share.
        keys = (passwords + tokens.map { (createdAt: $0.createdAt, hash: $0.digest) })
            .sorted { ($0.createdAt, fnv1a($0.hash.bytes)) < ($1.createdAt, fnv1a($1.hash.bytes)) }
            .prefix(Self.maxProofs).map(\.hash)
        // Send the header only from a restored cluster with authentication enabled. Without authentication,
        // any client could pose as a peer and collect it.
        guard history.origin != nil, access.isEnabled else { return }
        headerValue = (["\(history)"] + proofs(of: history)).joined(separator: ",")
    }

    /// Returns the history ID (a cluster's random identity) that a header value claims, if its proofs show
    /// that the sender shares an administrator's credential with this node.
    func verify(_ value: ArraySlice<UInt8>) -> HistoryStamp? {
        let parts = value.split(separator: UInt8(ascii: ","), maxSplits: Self.maxProofs + 1)
        guard let history = parts.first.flatMap({ HistoryStamp(String(decoding: $0, as: UTF8.self)) })
        else { return nil }
        let isProven = proofs(of: history).contains { proof in
            parts.dropFirst().contains { Crypto.constantTimeEquals($0, Array(proof.utf8)) }
        }
        return isProven ? history : nil
    }

    private func proofs(of history: HistoryStamp) -> [String] {
        let message = Array("parley restored history \(history)".utf8)
        return keys.map { hexadecimal(Crypto.hmac(message, key: $0.bytes).prefix(16)) }
    }
}
