import Primitives

/// The tokens and their indexes, derived from the rows. Adding a login takes logarithmic time, also while
/// other threads hold copies of the table.
package struct TokenTable: Sendable {
    /// The first byte of a key. All keys end with a token's ID, which is also the value of an index entry.
    private enum Section: UInt8 {
        /// The encoded plain logins.
        case logins
        /// By user, and then by the time of the last use.
        case loginsByUser, othersByUser
        case byExpiry
        case byParent
    }

    /// All tokens but the plain logins.
    package private(set) var explicit: [String: AccessToken] = [:]
    private(set) var loginCount: Int = 0
    /// The memory of the logins and indexes.
    private(set) var byteCount: Int = 0
    private var entries: SortedMap<ByKey> = SortedMap()

    var count: Int { explicit.count + loginCount }

    /// Decodes every login.
    package var values: [AccessToken] {
        var all: [AccessToken] = Array(explicit.values)
        scan([Section.logins.rawValue]) {
            all.append(Self.decode($0))
            return true
        }
        return all
    }

    package subscript(id: String) -> AccessToken? {
        get { explicit[id] ?? login(id) }
        set {
            if let old = self[id] {
                for key in Self.indexKeys(of: old) { remove(key) }
                if old.isPlainLogin {
                    remove(Self.key(.logins, id))
                    loginCount -= 1
                } else {
                    explicit[id] = nil
                }
            }
            guard let token = newValue else { return }
            for key in Self.indexKeys(of: token) { insert(key, Array(id.utf8)) }
            if token.isPlainLogin {
                var writer: ByteWriter = ByteWriter()
                StoredToken(token).encode(into: &writer)
                insert(Self.key(.logins, id), writer.take())
                loginCount += 1
            } else {
                explicit[id] = token
            }
        }
    }

    /// Returns whether neither table has changed since one was copied from the other.
    package func isIdentical(to other: TokenTable) -> Bool { unsafe entries.root === other.entries.root }

    // MARK: Indexes

    func owned(by user: String) -> [AccessToken] { ids(of: user).compactMap { self[$0] } }

    func ids(of user: String) -> [String] { explicitIDs(of: user) + loginIDs(of: user) }

    func explicitIDs(of user: String) -> [String] { ids(below: Self.key(.othersByUser, user)) }

    /// The least recently used come first.
    func loginIDs(of user: String, limit: Int = .max) -> [String] {
        ids(below: Self.key(.loginsByUser, user), limit: limit)
    }

    package func loginCount(of user: String) -> Int {
        unsafe KeyRange.prefix(Self.key(.loginsByUser, user)).withSearchKeys {
            unsafe entries.count(from: $0, to: $1)
        }
    }

    var firstToExpire: AccessToken? {
        ids(below: [Section.byExpiry.rawValue], limit: 1).first.flatMap { self[$0] }
    }

    func children(of parent: String) -> [String] { ids(below: Self.key(.byParent, parent)) }

    mutating func link(_ id: String, to parent: String) {
        insert(Self.key(.byParent, parent) + id.utf8, Array(id.utf8))
    }

    mutating func unlink(_ id: String, from parent: String) { remove(Self.key(.byParent, parent) + id.utf8) }

    // MARK: Entries

    private static func key(_ section: Section, _ name: String) -> [UInt8] {
        [section.rawValue] + Array(name.utf8) + [0]
    }

    private static func indexKeys(of token: AccessToken) -> [[UInt8]] {
        func suffix(_ time: WallTime) -> [UInt8] {
            unsafe withUnsafeBytes(of: time.milliseconds.bigEndian) { unsafe [UInt8]($0) } + token.id.utf8
        }
        let owner: [UInt8] = key(token.isPlainLogin ? .loginsByUser : .othersByUser, token.user)
        var keys: [[UInt8]] = [owner + suffix(token.lastUsedAt ?? token.createdAt)]
        if let expiry = token.expiresAt { keys.append([Section.byExpiry.rawValue] + suffix(expiry)) }
        return keys
    }

    private static func decode(_ bytes: [UInt8]) -> AccessToken {
        let stored: StoredToken = Coordination.decode(bytes)
        return stored.token
    }

    private func login(_ id: String) -> AccessToken? {
        let bytes: [UInt8]? = unsafe Self.key(.logins, id).withUnsafeBytes { key in
            unsafe entries.find(SearchKey(key)).map { unsafe Row($0).value }
        }
        return bytes.map(Self.decode)
    }

    private func ids(below prefix: [UInt8], limit: Int = .max) -> [String] {
        var ids: [String] = []
        scan(prefix) {
            ids.append(String(decoding: $0, as: UTF8.self))
            return ids.count < limit
        }
        return ids
    }

    private func scan(_ prefix: [UInt8], _ body: ([UInt8]) -> Bool) {
        unsafe KeyRange.prefix(prefix).withSearchKeys { start, end in
            unsafe entries.scan(from: start, to: end) { body(Row($0).value) }
        }
    }

    private mutating func insert(_ key: [UInt8], _ value: [UInt8]) {
        byteCount += key.count + value.count + RowFootprint.rowOverhead
        unsafe key.withUnsafeBytes { key in
            unsafe value.withUnsafeBytes { value in
                let record: Unmanaged<Record> = unsafe Record.make(
                    key: key, value: value, createRevision: .zero, modRevision: .zero, version: 1)
                _ = unsafe entries.insert(record.takeRetainedValue())
            }
        }
    }

    private mutating func remove(_ key: [UInt8]) {
        unsafe key.withUnsafeBytes { key in
            guard let old = unsafe entries.take(at: SearchKey(key))?.takeRetainedValue() else { return }
            byteCount -= old.keyCount + old.valueCount + RowFootprint.rowOverhead
        }
    }
}
