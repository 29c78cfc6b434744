package import Glibc
import Platform
package import Primitives

/// The descendant processes of some commands. Descendants are found by parent process, by process group, and
/// by a marker in their environment. The marker also finds processes whose parent and process group have
/// changed.
package struct ProcessTree {
    /// The environment variable that marks a process's ancestry. It holds one unique marker for each
    /// supervised command that the process descends from.
    package static let variable = "PARLEY_RUN"
    /// The time between SIGTERM and SIGKILL.
    package static let gracePeriod = Instant.TimeAmount.milliseconds(300)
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
    private let startedAt: Instant?

    /// Tracks the descendants of `commands`. A command's `process` is 0 if its process ID is unknown.
    /// `startedAt`, the start of a single command, speeds up the scan after a short one.
    package init(_ commands: [(process: pid_t, mark: String)], startedAt: Instant? = nil) {
        self.commands = commands.map { ($0.process, Array($0.mark.utf8)) }
        self.startedAt = startedAt
    }

    /// Records the current descendants, before a signal terminates their parents.
    package mutating func recordDescendants() { _ = findByParent() }

    /// Sends SIGTERM to the processes that remain after `delay`, and SIGKILL after the grace period or at
    /// `deadline`. Returns when all have ended.
    package mutating func terminate(after delay: Instant.TimeAmount = .zero, by deadline: Instant = .never) {
        let terminateAt: Instant = Clock.now() + delay
        let killAt: Instant = min(terminateAt + Self.gracePeriod, deadline)
        var signaled: Set<Identity> = []
        func send(to living: [Identity]) {
            let now: Instant = Clock.now()
            for identity in living {
                if now >= killAt {
                    kill(identity.process, SIGKILL)
                } else if now >= terminateAt, signaled.insert(identity).inserted {
                    kill(identity.process, SIGTERM)
                }
            }
        }
        // Start with the descendants that can be found through parent links, because scanning all processes
        // is slow on a busy machine.
        send(to: findByParent())
        while Clock.now() < terminateAt + Self.killTimeout {
            let living: [Identity] = scanProcesses()
            if living.isEmpty { return }
            send(to: living)
            usleep(10_000)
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
        let lowest: pid_t = lowestProcessID()
        let entries: [Entry] = names.compactMap { pid_t($0) }.filter { $0 >= lowest && $0 != ownPID }
            .compactMap { Self.entry($0) }.filter { $0.identity.start >= start }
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

    /// Process IDs ascend until they wrap around, and take more than a second for a full cycle.
    private func lowestProcessID() -> pid_t {
        guard let startedAt, Clock.now() < startedAt + .seconds(1), let first = commands.first?.process,
            let load = Self.contents("/proc/loadavg"),
            let field = load.split(whereSeparator: { $0 <= UInt8(ascii: " ") }).last,
            let last = pid_t(String(decoding: field, as: UTF8.self)), last >= first
        else { return 0 }
        return first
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
