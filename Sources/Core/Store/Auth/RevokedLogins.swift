import Primitives

/// A user's last revoked logins. Namespaces copy them, so that a revocation also holds on a node whose root
/// replica is behind.
struct RevokedLogins: Sendable, Equatable, FieldCodable {
    private struct Entry: Equatable, FieldCodable {
        var id: String
        var expiresAt: WallTime?
        /// The first `Access.version` without the token.
        var version: UInt64

        init(_ token: AccessToken, version: UInt64) {
            id = token.id
            expiresAt = token.expiresAt
            self.version = version
        }

        init() { (id, version) = ("", 0) }

        mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&id, &expiresAt, &version)
        }
    }

    static let maxCount: Int = 64

    private var entries: [Entry] = []
    /// A root replica below this version may have a revoked login that is no longer listed.
    private(set) var minVersion: UInt64 = 0

    init() {}

    func contains(_ id: String) -> Bool { entries.contains { $0.id == id } }

    mutating func add(_ tokens: [AccessToken], version: UInt64, at time: WallTime) {
        entries += tokens.sorted { $0.id < $1.id }.map { Entry($0, version: version) }
        entries.removeAll { $0.expiresAt.map { $0 <= time } ?? false }
        guard let dropped = entries.dropLast(Self.maxCount).last else { return }
        minVersion = dropped.version
        entries = entries.suffix(Self.maxCount)
    }

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&entries, &minVersion)
    }
}

extension Keyspace {
    mutating func setRevokedLogins(_ logins: RevokedLogins?, of user: String) {
        access.revokedLogins[user] = logins
        if let logins {
            coordination.set(RowKey(.revokedLogins, user), logins)
        } else {
            coordination.remove(RowKey(.revokedLogins, user))
        }
    }
}
