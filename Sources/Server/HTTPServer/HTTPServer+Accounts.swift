// Per-client accounting of connections and bytes.

extension HTTPServer {
    /// The total usage of one client's connections.
    public struct Account: Sendable, Equatable {
        /// The number of open connections.
        public internal(set) var connections: Int
        /// The bytes read and written, including on connections that have closed.
        public internal(set) var bytes: UInt64

        /// Creates an account with these totals.
        public init(connections: Int = 0, bytes: UInt64 = 0) {
            (self.connections, self.bytes) = (connections, bytes)
        }
    }

    /// Returns the number of the client account that a connection's usage is counted against, or 0 if there
    /// is none.
    public func account(of id: ConnectionID) -> Int {
        table.index(of: id).map { table[$0].account } ?? remote?[id]?.account ?? 0
    }

    /// Returns an account's totals.
    public func account(_ number: Int) -> Account { number < accounts.count ? accounts[number] : Account() }

    /// Counts a connection's usage against a client account. The caller chooses account numbers, starting at
    /// 1; 0 means no account.
    public mutating func assign(_ id: ConnectionID, to account: Int) {
        let index: Int? = table.index(of: id)
        guard let previous = index.map({ table[$0].account }) ?? remote?[id]?.account, previous != account
        else { return }
        while accounts.count <= account { accounts.append(Account()) }
        if previous > 0 { accounts[previous].connections -= 1 }
        if let index { table[index].account = account } else { remote?.setAccount(account, of: id) }
        if account > 0 { accounts[account].connections += 1 }
    }

    /// Adds transferred bytes to the connection's account, if it has one.
    mutating func count(_ bytes: Int, for index: Int) { count(UInt64(bytes), in: table[index].account) }

    mutating func count(_ bytes: UInt64, in account: Int) {
        if account > 0 { accounts[account].bytes += bytes }
    }
}
