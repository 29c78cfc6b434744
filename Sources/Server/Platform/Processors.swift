import CPlatform

/// The CPUs of this process.
public enum Processors {
    /// Returns how many whole cores the process can keep busy, given its affinity and its cgroup's quota.
    public static func available() -> Int {
        let quota: Int? = quota(inGroups: ControlGroups.membership, read: ControlGroups.contents(of:))
        return max(1, min(Int(parley_allowed_cpus()), quota ?? .max))
    }

    /// Returns how many cores work of low priority can use. Under a quota that is one fewer, because a used
    /// quota stops the threads of all priorities.
    public static func spare() -> Int {
        let cores: Int = available()
        return cores < Int(parley_allowed_cpus()) ? max(1, cores - 1) : cores
    }

    /// Returns the lowest CPU quota of the cgroups and their ancestors, in whole cores.
    static func quota(inGroups groups: String, read: (String) -> String?) -> Int? {
        ControlGroups.directories(of: "cpu", in: groups).compactMap { directory in
            let files: [String] =
                directory.isVersion2 ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
            // Without a limit, the quota is "max" or -1.
            let text: String = files.compactMap { read("\(directory.path)/\($0)") }.joined(separator: " ")
            let words: [Substring] = text.split(whereSeparator: \.isWhitespace)
            let numbers: [Int] = words.compactMap { Int($0) }.filter { $0 > 0 }
            return numbers.count == 2 ? numbers[0] / numbers[1] : nil
        }.min()
    }
}
