package import Glibc
import Platform
import Primitives

/// The descendant processes of some commands. Descendants are found by parent process, by process group, and
/// by a marker in their environment. The marker also finds processes whose parent and process group have
/// changed.
package struct ProcessTree {
    /// The environment variable that marks a process's ancestry. It holds one unique marker for each
    /// supervised command that the process descends from.
    package static let variable = "PARLEY_RUN"
    /// The time between SIGTERM and SIGKILL.
    private static let gracePeriod = Instant.TimeAmount.milliseconds(300)
    /// How long to keep trying to kill a process, such as one that is blocked on a failing disk.
    private static let killTimeout = Instant.TimeAmount.seconds(10)

    /// Identifies a process even if its ID is reused.
    private struct Identity: Hashable {
        let process: pid_t
        let start: UInt64
    }

    private struct Entry {
        let identity: Identity
        let parent: pid_t
        let group: pid_t
    }

    /// The commands' process IDs, and the markers that identify their descendants.
    private let commands: [(process: pid_t, mark: [UInt8])]
    /// Descendants found by earlier scans. They are remembered because their parents may have exited since.
    private var found: Set<Identity> = []

    /// Tracks the descendants of `commands`. A command's `process` is 0 if its process ID is unknown.
    package init(_ commands: [(process: pid_t, mark: String)]) {
        self.commands = commands.map { ($0.process, Array($0.mark.utf8)) }
    }

    /// Records the current descendants, before a signal terminates their parents.
    package mutating func recordDescendants() { _ = findByParent() }

    /// Sends SIGTERM to all remaining processes, and SIGKILL after the grace period.
    package mutating func terminate() {
        let startedAt = Clock.now()
        var signaled: Set<Identity> = []
        // Start with the descendants that can be found through parent links, because scanning all processes
        // is slow on a busy machine.
        var living = findByParent()
        while Clock.now() < startedAt + Self.killTimeout {
            let isLate = Clock.now() >= startedAt + Self.gracePeriod
            for identity in living {
                if isLate {
                    kill(identity.process, SIGKILL)
                } else if signaled.insert(identity).inserted {
                    kill(identity.process, SIGTERM)
                }
            }
            living = scanProcesses()
            if living.isEmpty { return }
            usleep(20_000)
        }
    }

    /// Returns the commands and the descendants that are reachable through living parents.
    private mutating func findByParent() -> [Identity] {
        var (living, next) = ([Identity](), commands.map(\.process).filter { $0 > 0 })
        while let process = next.popLast() {
            guard let entry = Self.entry(process) else { continue }
            living.append(entry.identity)
            found.insert(entry.identity)
            for thread in (try? Files.list("/proc/\(process)/task")) ?? [] {
                let children = Self.contents("/proc/\(process)/task/\(thread)/children") ?? []
                next += String(decoding: children, as: UTF8.self).split(separator: " ").compactMap {
                    pid_t($0)
                }
            }
        }
        return living
    }

    /// Scans all processes and returns the living descendants.
    private mutating func scanProcesses() -> [Identity] {
        let ownPID = getpid()
        // A process that is older than this one can't descend from its commands.
        let start = Self.entry(ownPID)?.identity.start ?? 0
        let names = (try? Files.list("/proc")) ?? []
        let entries = names.compactMap { pid_t($0) }.compactMap { $0 == ownPID ? nil : Self.entry($0) }
            .filter { $0.identity.start >= start }
        let roots = Set(commands.map(\.process)).subtracting([0])
        for entry in entries where !found.contains(entry.identity) {
            let process = entry.identity.process
            if roots.contains(process) || roots.contains(entry.group) || isMarked(process) {
                found.insert(entry.identity)
            }
        }
        var (living, count): ([pid_t: Identity], Int) = ([:], -1)
        while count != living.count {
            count = living.count
            for entry in entries where found.contains(entry.identity) || living[entry.parent] != nil {
                found.insert(entry.identity)
                living[entry.identity.process] = entry.identity
            }
        }
        return Array(living.values)
    }

    private func isMarked(_ process: pid_t) -> Bool {
        guard let environment = Self.contents("/proc/\(process)/environ") else { return false }
        guard environment.firstRange(of: Array(Self.variable.utf8)) != nil else { return false }
        return commands.contains { environment.firstRange(of: $0.mark) != nil }
    }

    /// Reads a process's entry in `/proc`. Returns nil if the process has exited or is a zombie.
    private static func entry(_ process: pid_t) -> Entry? {
        // The stat line looks like `7 (name) S 1 7 …`, and the name may contain parentheses. The state,
        // parent and process group follow the last `)`, and the start time is the twentieth field after it.
        guard let text = contents("/proc/\(process)/stat"), let end = text.lastIndex(of: UInt8(ascii: ")"))
        else { return nil }
        let fields = String(decoding: text[(end + 1)...], as: UTF8.self).split(separator: " ")
        guard fields.count > 19, fields[0] != "Z", fields[0] != "X", let parent = pid_t(fields[1]),
            let group = pid_t(fields[2]), let start = UInt64(fields[19])
        else { return nil }
        return Entry(identity: Identity(process: process, start: start), parent: parent, group: group)
    }

    private static func contents(_ path: String) -> [UInt8]? {
        guard let file = try? Files.open(path, .read) else { return nil }
        return try? Terminal.readAll(file.number, limit: 8 << 20)
    }
}
