import Glibc
import Primitives

/// What the kernel lets this process have.
public enum ProcessLimits {
    /// Lets the process open so many descriptors, or as many as it may; takes none away that it may have
    /// already. Answers how many that are.
    ///
    /// Login shells and containers often begin with 1,024, and leave it to the process to ask for more
    /// (getrlimit(2): the soft limit may be raised up to the hard one).
    public static func allowDescriptors(_ wanted: Int) -> Int {
        if isPlanted(.keepsFewDescriptors) { return wanted }
        let kind = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        guard getrlimit(kind, &limit) == 0 else { return 1024 }
        let present = Int(clamping: limit.rlim_cur)
        guard present < wanted else { return present }
        limit.rlim_cur = min(rlim_t(wanted), limit.rlim_max)
        return setrlimit(kind, &limit) == 0 ? Int(clamping: limit.rlim_cur) : present
    }
}
