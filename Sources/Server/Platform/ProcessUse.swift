import CPlatform
import Glibc

/// What this process has taken of the machine.
public struct ProcessUse: Sendable {
    /// Time on processors, in seconds.
    public var processorSeconds: Double
    /// Open descriptors.
    public var descriptors: Int
    /// How many it may have open.
    public var descriptorLimit: Int
    /// Memory, with what the kernel can take back, in bytes.
    public var residentBytes: Int

    /// As it is now.
    public static func now() -> ProcessUse {
        var usage = rusage()
        getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage)
        let microseconds: Int = usage.ru_utime.tv_usec + usage.ru_stime.tv_usec
        let seconds: Int = usage.ru_utime.tv_sec + usage.ru_stime.tv_sec
        return ProcessUse(
            processorSeconds: Double(seconds) + Double(microseconds) / 1e6, descriptors: openDescriptors(),
            descriptorLimit: ProcessLimits.allowDescriptors(0), residentBytes: Memory.resident())
    }

    private static func openDescriptors() -> Int {
        guard let folder = opendir("/proc/self/fd") else { return 0 }
        defer { closedir(folder) }
        var count = 0
        while readdir(folder) != nil { count += 1 }
        // Its own two names, and the descriptor by which it is read.
        return max(0, count - 3)
    }
}
