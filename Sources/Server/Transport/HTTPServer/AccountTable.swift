import Synchronization

/// The connections and bytes of each client of one server, by account number. Any thread may use it.
///
/// The application chooses the numbers, starting at 1; 0 means no account.
public final class AccountTable: Sendable {
    /// The total usage of one client's connections.
    public struct Account: Sendable, Equatable {
        /// The number of open connections.
        public internal(set) var connections: Int = 0
        /// The bytes read and written, including on connections that have closed.
        public internal(set) var bytes: UInt64 = 0
    }

    private let accounts: Mutex<[Account]> = Mutex([])

    /// An account's totals.
    public subscript(number: Int) -> Account {
        accounts.withLock { number < $0.count ? $0[number] : Account() }
    }

    func moveConnection(from old: Int, to new: Int) {
        guard old != new else { return }
        accounts.withLock { accounts in
            while accounts.count <= max(old, new) { accounts.append(Account()) }
            if old > 0 { accounts[old].connections -= 1 }
            if new > 0 { accounts[new].connections += 1 }
        }
    }

    func add(bytes: UInt64, to number: Int) {
        if number > 0, bytes > 0 { accounts.withLock { $0[number].bytes += bytes } }
    }
}
