import Platform
package import Primitives

package enum SchedulerStatistics {
    /// For how long the main thread has been runnable without running, in total. Nil if the kernel keeps no
    /// scheduler statistics.
    package static func mainThreadCPUWait() -> Instant.TimeAmount? {
        let maxBytes: Int = 128
        guard let text = try? Files.open("/proc/self/schedstat", .read).read(at: 0, count: maxBytes) else {
            return nil
        }
        // The fields are the nanoseconds on a CPU, those on a run queue, and the number of time slices.
        let field: Substring? = String(decoding: text, as: UTF8.self).split(separator: " ").dropFirst().first
        return field.flatMap { Int($0) }.map { .microseconds($0 / 1_000) }
    }
}
