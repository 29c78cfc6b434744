import Primitives

// Reading on somebody's behalf: from a copy of the state that shows no other keys than he may see, whatever
// looks at it, be it a list, a difference, a page of lines or the beginning of a stream.

/// Somebody who reads.
struct Viewer: Sendable {
    let judge: Judge
    /// The keys that he sees.
    let keys: Sight
}

extension Keyspace {
    /// The state as somebody sees it who may read, or watch, some of its keys.
    public func seen(by who: Principal, with right: Right = .read) -> Keyspace {
        var copy = self
        copy.viewer = Viewer(judge: judge(who), keys: sight(of: who, with: right))
        return copy
    }

    /// The keys that somebody may read, or watch.
    public func sight(of who: Principal, with right: Right = .read) -> Sight {
        access.permissions(of: who, at: lastTime)?.sight(right, .kv) ?? Sight([], without: [])
    }

    /// Whether whoever reads this copy sees a key.
    public func shows(_ key: some Sequence<UInt8>) -> Bool { viewer?.keys.sees(key) ?? true }

    /// What the reader sees of a range, in its order.
    func shownParts(of range: KeyRange, descending: Bool = false) -> [KeyRange] {
        guard let viewer else { return range.isEmpty ? [] : [range] }
        let parts = viewer.keys.parts(of: range)
        return descending ? parts.reversed() : parts
    }
}

// MARK: - Users, roles and tokens

extension Keyspace {
    /// Who reads this copy; nil: nobody in particular.
    package var reader: Principal? { viewer?.judge.who }

    /// Whether the reader has a right; everybody has all as long as nobody in particular reads.
    package func allowsReader(_ need: Need) -> Bool { viewer?.judge.allows(need) ?? true }

    /// Users in the order of their names, from the one after `cursor` on.
    package func users(after cursor: String?, limit: Int) -> [AccessUser] {
        coordination.things(.user, after: cursor, limit: limit)
    }

    /// Roles likewise, without that of administrators.
    package func roles(after cursor: String?, limit: Int) -> [AccessRole] {
        coordination.things(.role, after: cursor, limit: limit)
    }

    /// Tokens that have not ended in the order of their ids: the reader's own, or all if he may see users.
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

    /// A token that the reader may see; nil if there is none.
    package func token(_ id: String) -> AccessToken? {
        guard let token = access.tokens[id], token.end.map({ lastTime < $0 }) ?? true else { return nil }
        return token.user == reader?.user || allowsReader(Need(.read, .auth)) ? token : nil
    }
}
