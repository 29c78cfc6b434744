package import Glibc
import Platform
import Primitives

/// What descends from commands, wherever it went since: found by its parents, its process group, and a mark
/// in its environment, which also those have who left both.
package struct ProcessTree {
    /// The variable that holds the marks of all commands that a process belongs to.
    package static let variable = "PARLEY_RUN"
    /// From SIGTERM to SIGKILL.
    private static let grace = Instant.Span.milliseconds(300)
    /// What can't be killed for so long, as a process in the midst of a disk's fault, is left alone.
    private static let patience = Instant.Span.seconds(10)

    /// A process, which another one of its number is not.
    private struct Identity: Hashable {
        let process: pid_t
        let start: UInt64
    }

    private struct Entry {
        let identity: Identity
        let parent: pid_t
        let group: pid_t
    }

    /// The commands themselves, and by what their descendants are known.
    private let commands: [(process: pid_t, mark: [UInt8])]
    /// Those that were found before: the parents by which they were may have ended.
    private var found: Set<Identity> = []

    /// `process` is 0 if it is not known.
    package init(_ commands: [(process: pid_t, mark: String)]) {
        self.commands = commands.map { ($0.process, Array($0.mark.utf8)) }
    }

    /// Looks who is there, before a signal ends those by whom others are known.
    package mutating func note() { _ = descend() }

    /// Ends all that is left: asks it to, and ends the hard way what has not done so soon.
    package mutating func end() {
        let begun = Clock.now()
        var asked: Set<Identity> = []
        // To look at all processes takes a while where there are many: whoever is found without goes first.
        var living = descend()
        while Clock.now() < begun + Self.patience {
            let isLate = Clock.now() >= begun + Self.grace
            for identity in living {
                if isLate {
                    kill(identity.process, SIGKILL)
                } else if asked.insert(identity).inserted {
                    kill(identity.process, SIGTERM)
                }
            }
            living = look()
            if living.isEmpty { return }
            usleep(20_000)
        }
    }

    /// The commands and their children's children, as far as no parent has ended.
    private mutating func descend() -> [Identity] {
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

    /// All that are left, among all processes.
    private mutating func look() -> [Identity] {
        let own = getpid()
        // Whoever was there before this process is no descendant of what it started.
        let start = Self.entry(own)?.identity.start ?? 0
        let names = (try? Files.list("/proc")) ?? []
        let entries = names.compactMap { pid_t($0) }.compactMap { $0 == own ? nil : Self.entry($0) }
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

    /// Nil if it has ended, or waits for somebody to ask how it did.
    private static func entry(_ process: pid_t) -> Entry? {
        // "7 (its (name)) S 1 7 …": state, parent and group come after the last parenthesis, and as the
        // twentieth when it started.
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
