import Platform
package import Primitives

/// Finds the host names of clients' addresses for one event loop. Each lookup has a thread of its own.
package final class HostNames {
    /// How long a caller should wait for a lookup.
    package static let timeout: Instant.TimeAmount = .seconds(2)
    private static let lifetime: Instant.TimeAmount = .seconds(60)
    private static let maxLookups: Int = 16
    private static let maxEntries: Int = 16_384

    private struct Entry {
        var name: String?
        /// Until when callers wait for the lookup that is due; nil if none is.
        var deadline: Instant?
        var expiry: Instant = .zero
        /// False after a slow or failed lookup, so that later requests do not wait for the resolver.
        var isWorthWaiting: Bool = true
    }

    private enum Answer: Sendable {
        case name(String?)
        case failure
    }

    private var entries: [String: Entry] = [:]
    private var lookups: [String: BackgroundTask<(answer: Answer, endedAt: Instant)>] = [:]

    package init() {}

    /// Returns the last known name, and whether a lookup that is worth waiting for may change it.
    package func name(of address: String, at now: Instant) -> (name: String?, isPending: Bool) {
        if !lookups.isEmpty { finishLookups() }
        var entry: Entry = entries[address] ?? Entry()
        guard entry.expiry <= now else { return (entry.name, false) }
        let deadline: Instant = entry.deadline ?? now + Self.timeout
        entry.deadline = deadline
        if entries.count >= Self.maxEntries, entries[address] == nil { entries = [:] }
        entries[address] = entry
        if lookups[address] == nil, lookups.count < Self.maxLookups,
            let pool = try? WorkerPool(named: "names", maxThreads: 1)
        {
            lookups[address] = BackgroundTask(on: pool) { _ in (HostNames.lookUp(address), Clock.now()) }
        }
        return (entry.name, entry.isWorthWaiting && now < deadline)
    }

    private func finishLookups() {
        for (address, task) in lookups {
            guard let (answer, endedAt) = task.result else { continue }
            lookups[address] = nil
            guard var entry = entries[address] else { continue }
            entry.isWorthWaiting = false
            // A host keeps its name while the resolver is down.
            if case .name(let name) = answer {
                entry.name = name
                entry.isWorthWaiting = endedAt < entry.deadline ?? .never
            }
            entry.deadline = nil
            entry.expiry = endedAt + Self.lifetime
            entries[address] = entry
        }
    }

    /// The owner of an address chooses its reverse name. So a name counts only if it resolves to that
    /// address, and to no other of its family. Programs expect the short form, which is Consul's default.
    private static func lookUp(_ address: String) -> Answer {
        let isIPv6: Bool = address.contains(":")
        let full: String?
        do {
            full = try SocketAddress.resolve(isIPv6 ? "[\(address)]:0" : "\(address):0").first?.lookUpName()
        } catch { return .failure }
        guard let full else { return .name(nil) }
        for name in [String(full.prefix { $0 != "." }), full] where isPlain(name) {
            let found: [String] = ((try? SocketAddress.resolve("\(name):0")) ?? []).map(\.host)
            if Set(found.filter { $0.contains(":") == isIPv6 }) == [address] { return .name(name) }
        }
        return .name(nil)
    }

    /// A name without a letter could be taken for an address.
    private static func isPlain(_ name: String) -> Bool {
        name.utf8.count <= 253 && name.contains(where: \.isLetter)
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
    }
}
