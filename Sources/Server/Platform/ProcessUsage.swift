import CPlatform
import Glibc

/// The resource usage of this process.
public struct ProcessUsage: Sendable {
    /// The CPU time, in seconds.
    public var cpuSeconds: Double
    /// The number of open file descriptors.
    public var descriptors: Int
    /// The limit on open file descriptors.
    public var descriptorLimit: Int
    /// The resident memory in bytes, including reclaimable pages.
    public var residentBytes: Int

    /// Returns the current usage.
    public static func now() -> ProcessUsage {
        ProcessUsage(
            cpuSeconds: cpuTime(), descriptors: openDescriptors(),
            descriptorLimit: ProcessLimits.raiseDescriptorLimit(0), residentBytes: Memory.resident())
    }

    /// Returns only the CPU time in seconds, which is much cheaper than counting the descriptors.
    package static func cpuTime() -> Double {
        var usage = rusage()
        getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage)
        let microseconds: Int = usage.ru_utime.tv_usec + usage.ru_stime.tv_usec
        let seconds: Int = usage.ru_utime.tv_sec + usage.ru_stime.tv_sec
        return Double(seconds) + Double(microseconds) / 1e6
    }

    private static func openDescriptors() -> Int {
        guard let directory = opendir("/proc/self/fd") else { return 0 }
        defer { closedir(directory) }
        var count = 0
        while readdir(directory) != nil { count += 1 }
        // Exclude `.`, `..` and the descriptor that reads the directory.
        return max(0, count - 3)
    }
}
