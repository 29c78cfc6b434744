import Synchronization

/// Counts one connection and its bytes in an account of an ``AccountTable``. Any thread may use it.
public final class ConnectionAccount: Sendable {
    private let table: AccountTable
    /// The account that counts the connection; nil once that is closed.
    private let counted: Mutex<Int?> = Mutex(0)
    /// The account for the bytes. It outlasts a half-close, after which a response may still be written.
    private let charged: Atomic<Int> = Atomic(0)

    init(in table: AccountTable) { self.table = table }

    /// Moves the connection to an account, and returns whether it was there already.
    @discardableResult public func assign(to account: Int) -> Bool {
        counted.withLock { counted in
            guard let previous = counted else { return false }
            table.moveConnection(from: previous, to: account)
            charged.store(account, ordering: .relaxed)
            counted = account
            return previous == account
        }
    }

    /// Stops counting the connection, until its next request unless it is closed.
    func release(isClosed: Bool) {
        counted.withLock { counted in
            guard let previous = counted else { return }
            table.moveConnection(from: previous, to: 0)
            counted = isClosed ? nil : 0
        }
    }

    func add(bytes: Int) { table.add(bytes: UInt64(bytes), to: charged.load(ordering: .relaxed)) }
}
