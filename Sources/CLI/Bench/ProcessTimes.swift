import CLISupport
import Glibc
import Platform
import Primitives

/// Reads the CPU time of processes from `/proc`, usually with a resolution of 10 ms.
enum ProcessTimes {
    /// Returns a process's user plus system time; nil if there is no such process.
    static func used(by pid: Int32) -> Instant.TimeAmount? {
        guard let file = try? Files.open("/proc/\(pid)/stat", .read),
            let bytes = try? Terminal.readAll(file.number, limit: 65536)
        else { return nil }
        return parse(
            String(decoding: bytes, as: UTF8.self), ticksPerSecond: max(1, sysconf(Int32(_SC_CLK_TCK))))
    }

    /// Returns the total CPU time of these processes. A process that has exited counts as zero.
    static func used(by pids: [Int32]) -> Instant.TimeAmount {
        pids.reduce(.zero) { $0 + (used(by: $1) ?? .zero) }
    }

    /// Returns the user plus system CPU time from the text of `/proc/PID/stat` (fields 14 and 15). Fields are
    /// counted from the end of the process name, which may contain spaces and parentheses.
    static func parse(_ text: String, ticksPerSecond: Int) -> Instant.TimeAmount? {
        guard let bracket = text.lastIndex(of: ")") else { return nil }
        let fields = text[bracket...].split(separator: " ")
        guard fields.count > 13, let user = Int64(fields[12]), let system = Int64(fields[13]) else {
            return nil
        }
        return Instant.TimeAmount(nanoseconds: (user + system) * (1_000_000_000 / Int64(ticksPerSecond)))
    }
}
