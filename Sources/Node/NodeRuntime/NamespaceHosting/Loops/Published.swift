import Synchronization

/// The latest value that one event loop has published for the others.
final class Published<Value: Sendable>: Sendable {
    private let latest: Mutex<Value>

    init(_ value: Value) { latest = Mutex(value) }

    var value: Value {
        get { latest.withLock { $0 } }
        set { latest.withLock { $0 = newValue } }
    }
}
