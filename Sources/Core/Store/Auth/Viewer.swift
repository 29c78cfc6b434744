import Primitives

// Reads on behalf of a principal use a copy of the state that hides the keys it may not read. This covers
// listings, diffs, NDJSON pages and the initial state of a watch alike.

/// The principal on whose behalf a copy of the state is read.
struct Viewer: Sendable {
    let judge: Judge
    /// The keys that the principal may read.
    let keys: Sight
}

extension Keyspace {
    /// Returns a copy of the state that shows only the keys that the principal may read, or watch.
    public func seen(by who: Principal, with right: Right = .read) -> Keyspace {
        var copy = self
        copy.viewer = Viewer(judge: judge(who), keys: sight(of: who, with: right))
        return copy
    }

    /// Returns the keys that the principal may read, or watch.
    public func sight(of who: Principal, with right: Right = .read) -> Sight {
        access.permissions(of: who, at: lastTime)?.sight(right, .kv) ?? Sight([], without: [])
    }

    /// Returns whether the reader of this copy may see a key.
    public func shows(_ key: some Sequence<UInt8>) -> Bool { viewer?.keys.sees(key) ?? true }

    /// Returns the parts of a range that the reader may see, in iteration order.
    func shownParts(of range: KeyRange, descending: Bool = false) -> [KeyRange] {
        guard let viewer else { return range.isEmpty ? [] : [range] }
        let parts = viewer.keys.parts(of: range)
        return descending ? parts.reversed() : parts
    }
}

// MARK: - Users, roles and tokens

extension Keyspace {
    /// The principal that reads this copy, or nil if the copy is unrestricted.
    package var reader: Principal? { viewer?.judge.who }

    /// Returns whether the reader has a permission. Always true for an unrestricted copy.
    package func allowsReader(_ need: Need) -> Bool { viewer?.judge.allows(need) ?? true }

    /// Returns users in name order, starting after `cursor`.
    package func users(after cursor: String?, limit: Int) -> [AccessUser] {
        coordination.things(.user, after: cursor, limit: limit)
    }

    /// Returns roles in name order, starting after `cursor`. Omits the built-in `admin` role.
    package func roles(after cursor: String?, limit: Int) -> [AccessRole] {
        coordination.things(.role, after: cursor, limit: limit)
    }

    /// Returns unexpired tokens in id order: the reader's own, or all if it has `read` on `auth`.
    package func tokens(after cursor: String?, limit: Int) -> [AccessToken] {
        let seesAll = allowsReader(Need(.read, .auth))
        var tokens: [AccessToken] = []
        coordination.forEach(RowKey(.token), after: cursor.map { RowKey(.token, $0) }) { _, value in
            let token: AccessToken = Coordination.decode(value)
            let isOpen = token.end.map { lastTime < $0 } ?? true
            if isOpen, seesAll || token.user == reader?.user { tokens.append(token) }
            return tokens.count < limit
        }
        return tokens
    }

    /// Returns an unexpired token if the reader may see it.
    package func token(_ id: String) -> AccessToken? {
        guard let token = access.tokens[id], token.end.map({ lastTime < $0 }) ?? true else { return nil }
        return token.user == reader?.user || allowsReader(Need(.read, .auth)) ? token : nil
    }
}
