// Threads that own their state. The state (usually an event loop) is a noncopyable value that is moved into
// the thread. The compiler proves that no other code can reach it, so it needs no lock or actor isolation.

import CPlatform
import Glibc
public import Primitives

/// A handle to a started thread. Dropping it without ``join()`` detaches the thread.
public struct OwnedThread: ~Copyable, Sendable {
    private let thread: UInt

    fileprivate init(_ thread: UInt) { self.thread = thread }

    deinit { _ = parley_detach_thread(thread) }

    /// Waits for the thread to exit.
    public consuming func join() {
        let failure = parley_join_thread(thread)
        precondition(failure == 0, "pthread_join failed with errno \(failure)")
        discard self
    }
}

/// Starts a thread that owns `state` and runs `body` on it.
///
/// The first 15 bytes of the name are visible in `top -H` and `/proc`. The thread blocks all signals, so that
/// only a ``SignalSource`` receives them.
public func startThread<State: ~Copyable>(
    named name: String, owning state: consuming sending State,
    _ body: @escaping @Sendable (consuming State) -> Void
) throws(SystemError) -> OwnedThread {
    // pthread takes a C function and a pointer, so the state and the closure are passed on the heap.
    let cell = UnsafeMutablePointer<State>.allocate(capacity: 1)
    cell.initialize(to: state)
    let entry = UnsafeMutablePointer<() -> Void>.allocate(capacity: 1)
    entry.initialize(to: {
        let state = cell.move()
        cell.deallocate()
        body(state)
    })
    var thread: UInt = 0
    let failure = parley_start_thread(
        &thread, name,
        { context in
            guard let entry = context?.assumingMemoryBound(to: (() -> Void).self) else { return }
            let run = entry.move()
            entry.deallocate()
            run()
        }, entry)
    guard failure == 0 else {
        entry.deinitialize(count: 1)
        entry.deallocate()
        cell.deinitialize(count: 1)
        cell.deallocate()
        throw SystemError(code: failure, call: "pthread_create")
    }
    return OwnedThread(thread)
}

/// The calling thread.
public enum CurrentThread {
    /// The thread's name, as passed to ``startThread(named:owning:_:)``.
    public static var name: String {
        var buffer = [CChar](repeating: 0, count: 16)
        parley_thread_name(&buffer, buffer.count)
        return String(decoding: buffer.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Sleeps for about this long. Must not be called on an event loop, except to inject a pause.
    public static func sleep(for span: Instant.TimeAmount) {
        guard span > .zero else { return }
        var left = timespec(
            tv_sec: Int(span.nanoseconds / 1_000_000_000), tv_nsec: Int(span.nanoseconds % 1_000_000_000))
        var rest = timespec()
        while nanosleep(&left, &rest) != 0 && errno == EINTR { left = rest }
    }

    /// Lowers the priority of this thread only, to a nice value from 1 to 19.
    public static func lowerPriority(to nice: Int32 = 10) throws(SystemError) {
        try systemCall("setpriority") { parley_set_nice(nice) }
    }
}
