package import Primitives

/// A thread's total times. They are not available if the kernel keeps no scheduler statistics.
package struct SchedulerStatistics {
    private static let maxBytes: Int = 128

    package let running: Instant.TimeAmount
    /// For how long it has been runnable without running.
    package let waiting: Instant.TimeAmount

    package static func mainThreadCPUWait() -> Instant.TimeAmount? { read("/proc/self/schedstat")?.waiting }
    package static func currentThread() -> Self? { read("/proc/thread-self/schedstat") }

    private static func read(_ path: String) -> Self? {
        guard let text = try? Files.open(path, .read).read(at: 0, count: maxBytes) else { return nil }
        let fields: [Int64] = String(decoding: text, as: UTF8.self).split(separator: " ").compactMap {
            Int64($0)
        }
        guard fields.count >= 2 else { return nil }
        return Self(running: .init(nanoseconds: fields[0]), waiting: .init(nanoseconds: fields[1]))
    }
}
