import Glibc
import Primitives

/// The process's resource limits.
public enum ProcessLimits {
    /// Raises the open file limit to `wanted`, or as far as the hard limit allows, and returns the resulting
    /// limit. Never lowers it.
    ///
    /// Login shells and containers often start with a soft limit of 1,024, and expect the process to raise it
    /// (getrlimit(2)).
    public static func raiseDescriptorLimit(_ wanted: Int) -> Int {
        if isPlanted(.keepsFewDescriptors) { return wanted }
        let kind = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        guard getrlimit(kind, &limit) == 0 else { return 1024 }
        let current = Int(clamping: limit.rlim_cur)
        guard current < wanted else { return current }
        limit.rlim_cur = min(rlim_t(wanted), limit.rlim_max)
        return setrlimit(kind, &limit) == 0 ? Int(clamping: limit.rlim_cur) : current
    }
}
