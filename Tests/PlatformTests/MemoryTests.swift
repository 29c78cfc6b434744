import Testing

@testable import Platform

@Suite struct MemoryTests {
    private func limit(_ groups: String, _ files: [String: String]) -> Int? {
        Memory.limit(inGroups: groups) { files[$0] }
    }

    @Test func `the memory limit is the smallest of the cgroup and its ancestors`() {
        let files = [
            "/sys/fs/cgroup/a/b/memory.max": "max\n", "/sys/fs/cgroup/a/memory.max": "1000\n",
            "/sys/fs/cgroup/memory.max": "2000\n",
        ]
        #expect(limit("0::/a/b\n", files) == 1000)
        #expect(limit("0::/\n", files) == 2000)
        #expect(limit("0::/a/b\n", [:]) == nil)
    }

    @Test func `memory.high and an inherited cgroup v1 limit also count`() {
        let files = ["/sys/fs/cgroup/a/b/memory.max": "2000\n", "/sys/fs/cgroup/a/memory.high": "1500\n"]
        #expect(limit("0::/a/b\n", files) == 1500)
        #expect(limit("0::/\n", ["/sys/fs/cgroup/memory.high": "max\n"]) == nil)
        let stat = "cache 5\nhierarchical_memory_limit 700\nhierarchical_memsw_limit 9\n"
        #expect(limit("4:memory:/x\n", ["/sys/fs/cgroup/memory/memory.stat": stat]) == 700)
    }

    @Test func `the limit is found when a container sees its own cgroup as the root`() {
        let groups = "5:cpuset:/docker/x\n4:cpu,memory:/docker/x\n0::/\n"
        #expect(limit(groups, ["/sys/fs/cgroup/memory/memory.limit_in_bytes": "384\n"]) == 384)
    }

    @Test func `memory usage and file system space are within plausible bounds`() {
        #expect((1 << 20..<Memory.available()).contains(Memory.used()))
        #expect(FileSystemSpace(of: "/").map { $0.free <= $0.total && $0.total > 0 } == true)
        #expect(FileSystemSpace(of: "/no such folder") == nil)
    }
}
