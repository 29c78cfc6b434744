import Testing

@testable import Platform

@Suite struct ProcessorsTests {
    private func quota(_ groups: String, _ files: [String: String]) -> Int? {
        Processors.quota(inGroups: groups) { files[$0] }
    }

    @Test func `the quota is the lowest of the cgroup and its ancestors, in whole cores`() {
        let files = [
            "/sys/fs/cgroup/pods/a/cpu.max": "max 100000\n", "/sys/fs/cgroup/pods/cpu.max": "350000 100000\n",
            "/sys/fs/cgroup/cpu.max": "800000 100000\n",
        ]
        #expect(quota("0::/pods/a\n", files) == 3)
        #expect(quota("0::/\n", ["/sys/fs/cgroup/cpu.max": "max 100000\n"]) == nil)
    }

    @Test(arguments: [("200000\n", 2), ("50000\n", 0), ("-1\n", nil)] as [(String, Int?)])
    func `a container of cgroup v1 finds its quota at the root`(text: String, cores: Int?) {
        let files = [
            "/sys/fs/cgroup/cpu/cpu.cfs_quota_us": text, "/sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
        ]
        #expect(quota("5:cpuset:/docker/1\n4:cpu,cpuacct:/docker/1\n", files) == cores)
    }
}
