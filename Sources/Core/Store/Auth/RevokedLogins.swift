import Primitives

/// A user's last revoked logins. Namespaces copy them, so that a revocation also holds on a node whose root
/// replica is behind.
struct RevokedLogins: Sendable, Equatable, BinaryCodable {
    private struct Entry: Equatable, BinaryCodable {
        let id: String
        let expiresAt: WallTime?
        /// The first `Access.version` without the token.
        let version: UInt64

        init(_ token: AccessToken, version: UInt64) {
            id = token.id
            expiresAt = token.expiresAt
            self.version = version
        }

        func encode(into writer: inout ByteWriter) { writer.values(id, expiresAt, version) }

        init(reading reader: inout ByteReader) throws(ByteReaderError) {
            id = try reader.next()
            expiresAt = try WallTime?(reading: &reader)
            version = try reader.next()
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

    func encode(into writer: inout ByteWriter) { writer.values(entries, minVersion) }

    init(reading reader: inout ByteReader) throws(ByteReaderError) {
        entries = try reader.next()
        minVersion = try reader.next()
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
