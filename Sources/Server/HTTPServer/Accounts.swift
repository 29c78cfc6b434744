// Whose connections are how many, and how much they have moved together.

extension HTTPServer {
    /// What the connections of one client have moved together, also those that have ended.
    public struct Account: Sendable, Equatable {
        /// How many are open.
        public internal(set) var connections: Int
        /// Bytes that were read and written.
        public internal(set) var bytes: UInt64

        /// An account of that much.
        public init(connections: Int = 0, bytes: UInt64 = 0) {
            (self.connections, self.bytes) = (connections, bytes)
        }
    }

    /// The account that a connection belongs to; 0: none.
    public func account(of id: ConnectionID) -> Int { table.index(of: id).map { table[$0].account } ?? 0 }

    /// What stands in an account.
    public func account(_ number: Int) -> Account { number < accounts.count ? accounts[number] : Account() }

    /// From now on a connection belongs to this account, which the owner has numbered, from 1 on; 0: to none.
    public mutating func assign(_ id: ConnectionID, to account: Int) {
        guard let index = table.index(of: id), table[index].account != account else { return }
        while accounts.count <= account { accounts.append(Account()) }
        if table[index].account > 0 { accounts[table[index].account].connections -= 1 }
        table[index].account = account
        if account > 0 { accounts[account].connections += 1 }
    }

    /// Notes what was moved for a client whom the owner has an account for.
    mutating func count(_ bytes: Int, for index: Int) {
        if table[index].account > 0 { accounts[table[index].account].bytes += UInt64(bytes) }
    }
}
