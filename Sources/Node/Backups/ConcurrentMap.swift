import Platform
import Primitives
import Synchronization

private final class Tasks<Value: Sendable>: Sendable {
    private struct State {
        var started: Int = 0
        var results: [Int: Result<Value, BackupReadError>] = [:]
        var hasFailed: Bool = false
    }

    private let count: Int
    private let task: @Sendable (Int) throws -> Value
    private let state: Mutex<State> = Mutex(State())

    init(count: Int, _ task: @escaping @Sendable (Int) throws -> Value) {
        self.count = count
        self.task = task
    }

    /// Nil while tasks are running.
    var results: [Result<Value, BackupReadError>]? {
        state.withLock { state in
            guard state.results.count == state.started, state.hasFailed || state.started == count else {
                return nil
            }
            return state.results.sorted { $0.key < $1.key }.map(\.value)
        }
    }

    func run() {
        while let index = claim() {
            let result: Result<Value, BackupReadError> = Result { try task(index) }.mapError {
                BackupReadError($0)
            }
            state.withLock { state in
                state.results[index] = result
                if case .failure = result { state.hasFailed = true }
            }
        }
    }

    private func claim() -> Int? {
        state.withLock { state in
            guard !state.hasFailed, state.started < count else { return nil }
            state.started += 1
            return state.started - 1
        }
    }
}

extension Array where Element: Sendable {
    /// Transforms up to `limit` elements at a time, and throws the first one's error. If there is an
    /// `onWait`, the calling thread does no work, and calls it periodically.
    func concurrentMap<Value: Sendable>(
        limit: Int, onWait: (() -> Void)? = nil, _ transform: @escaping @Sendable (Element) throws -> Value
    ) throws(BackupReadError) -> [Value] {
        let pollInterval: Instant.TimeAmount = .milliseconds(5)
        let tasks: Tasks<Value> = Tasks(count: count) { try transform(self[$0]) }
        var works: Bool = onWait == nil
        for _ in stride(from: works ? 1 : 0, to: Swift.min(limit, count), by: 1) {
            do { _ = try startThread(named: "backup reader", owning: tasks) { $0.run() } } catch {
                works = true
            }
        }
        if works { tasks.run() }
        while true {
            if let results = tasks.results {
                return try results.map { result throws(BackupReadError) in try result.get() }
            }
            onWait?()
            CurrentThread.sleep(for: pollInterval)
        }
    }
}
