// Per-client accounting of connections and bytes.

extension HTTPServer {
    /// Returns the number of the client account that a connection's usage is counted against, or 0 if there
    /// is none.
    public func account(of id: ConnectionID) -> Int {
        table.index(of: id).map { table[$0].account } ?? remote?[id]?.account ?? 0
    }

    /// Counts a connection's usage against one of the ``accounts``.
    public mutating func assign(_ id: ConnectionID, to account: Int) {
        if let previous = setAccount(account, of: id) { accounts.moveConnection(from: previous, to: account) }
    }

    /// Like ``assign(_:to:)``, after the caller has moved the connection's count out of `assumed`. The
    /// connection may have closed or changed its account since.
    public mutating func assign(_ id: ConnectionID?, to account: Int, countedFrom assumed: Int) {
        let previous: Int? = id.flatMap { setAccount(account, of: $0) }
        accounts.moveConnection(from: previous ?? account, to: assumed)
    }

    /// Returns the previous account; nil if the connection is closed.
    private mutating func setAccount(_ account: Int, of id: ConnectionID) -> Int? {
        if let index = table.index(of: id) { return exchange(&table[index].account, with: account) }
        guard let previous = remote?[id]?.account else { return nil }
        if previous != account { remote?.setAccount(account, of: id) }
        return previous
    }

    /// Adds transferred bytes to the connection's account. A worker reports them to the accepting server.
    mutating func count(_ bytes: Int, for index: Int) {
        guard index < slotBytes.count else {
            return accounts.add(bytes: UInt64(bytes), to: table[index].account)
        }
        slotBytes[index] += UInt64(bytes)
    }
}
