import Glibc
import Platform
import Primitives
import Security
import Store
import Testing

@testable import Backups
@testable import Storage

/// BACKUP_SEEDS is FIRST-LAST. Eight consecutive seeds have every combination of faults.
private let seeds: ClosedRange<UInt64> = {
    let bounds = (getenv("BACKUP_SEEDS").map { String(cString: $0) } ?? "1-8").split(separator: "-")
        .compactMap { UInt64($0) }
    return bounds[0]...bounds[1]
}()

@Suite struct BackupModelTests {
    @Test(arguments: seeds)
    func `for 90 days, exactly the listed times are restored, each to its state`(seed: UInt64) throws {
        let site = try ModelSite(seed: seed)
        let checker = try LocationChecker(site)
        for day in 1...90 {
            try site.run(day: day)
            guard day % 30 == 0 else { continue }
            try site.harm()
            try checker.checkListedTimes()
            try site.backUp(audits: true)
            try checker.checkLatest()
        }
        try checker.checkVerification()
        #expect(checker.restores > 3)
    }

    @Test(arguments: seeds)
    func `through rollbacks, clones and promotions, what looks saved is restored`(seed: UInt64) throws {
        let site = try FailoverSite(seed: seed)
        for _ in 0..<30 {
            try site.step()
            try site.check()
        }
        #expect(site.restores > 3)
    }
}

private final class LocationChecker {
    private let site: ModelSite
    private let identities: [AgeIdentity]
    private(set) var restores = 0

    init(_ site: ModelSite) throws {
        self.site = site
        identities = try AgeIdentity.parse(
            file: Array("\(AgeTestKeys.firstSecret)\n\(AgeTestKeys.secondSecret)".utf8))
    }

    /// A list does not read whole files, so it may offer a time that an unreadable one spoils.
    private var isReadable: Bool { site.unreadable.isEmpty }
    private var hasSteps: Bool { site.clock.settings.count > 1 }

    private func repository() throws -> BackupRepository {
        BackupRepository(try BackupTarget(site.directory.path) { _ in nil }, identities: identities)
    }

    /// Restores as the running cluster does, unless a history is named.
    private func restore(_ name: String, at time: RestoreTime, history: HistoryID? = nil) throws -> Result<
        [ModelStore.Keys], BackupReadError
    > {
        let repository = try repository()
        if let history {
            repository.choice.required = [history]
        } else {
            repository.choice.preferred = [site.root.history]
        }
        return Result { () throws(BackupReadError) in
            try repository.plan(namespace: name, at: time).stores.map { store throws(BackupReadError) in
                let keys = ModelStore.keys(of: try repository.load(store, at: time) { _ in true }.keyspace)
                restores += 1
                return keys
            }
        }
    }

    /// Returns a time at, just outside, inside or around one of the spans.
    private func pickTime(near spans: [ClosedRange<WallTime>]) -> WallTime {
        let span = spans.isEmpty ? site.clock.wall...site.clock.wall : spans[site.pick(below: spans.count)]
        let low = span.lowerBound.milliseconds
        let high = span.upperBound.milliseconds
        let inside = low + Int64(site.pick(below: Int(high - low) + 1))
        let times = [low - 1, low, inside, inside, inside, inside - ModelClock.day, high, high + 1]
        return WallTime(milliseconds: times[site.pick(below: times.count)])
    }

    func checkListedTimes() throws {
        let rows = try repository().inventory().stores
        for row in rows {
            guard let store = (site.stores + site.rehearsals).first(where: { $0.history == row.history })
            else { continue }
            let time = pickTime(near: row.spans)
            let isListed = row.spans.contains { $0.contains(time) }
            let context: Comment = "\(store.name) \(store.history) at \(time.rfc3339)"
            switch try restore(store.name, at: .time(time), history: store.history) {
            case .failure(let error): #expect(!isListed || !isReadable, "\(context): \(error)")
            case .success(let keys):
                #expect(
                    isListed && site.clock.moments(of: time).contains { keys == [store.keys(at: $0)] },
                    context)
            }
            try checkSelection(of: Namespace.split(store.name).namespace, at: time, rows)
            guard store.closedAt == .max, isReadable, !site.hasLostFiles, !hasSteps else { continue }
            let start = WallTime(milliseconds: max(store.createdAt, site.clock.real - ModelSite.span))
            #expect(
                row.spans.contains { $0.contains(start) && $0.contains(site.clock.wall) },
                "\(context): retention")
        }
    }

    /// Without a named history, the result is the cluster's own namespace of that time, with all shards.
    private func checkSelection(of name: String, at time: WallTime, _ rows: [StoreInventory]) throws {
        let stores = site.stores.filter { Namespace.split($0.name).namespace == name }
        let moments = site.clock.moments(of: time)
        switch try restore(name, at: .time(time)) {
        case .success(let keys):
            #expect(
                moments.contains { moment in keys == stores.compactMap { $0.keys(at: moment) } },
                "\(name) at \(time.rfc3339)")
        case .failure(let error):
            guard isReadable, !site.hasLostFiles, moments.count == 1, let moment = moments.first else {
                return
            }
            let shards = stores.filter { $0.keys(at: moment) != nil }
            let listed = rows.filter { $0.spans.contains { $0.contains(time) } }.map(\.history)
            #expect(shards.isEmpty || !shards.allSatisfy { listed.contains($0.history) }, "\(name): \(error)")
        }
    }

    /// An audit has repaired whatever has vanished.
    func checkLatest() throws {
        for name in [Namespace.defaultName] + ModelSite.names {
            let expected = site.live.filter { Namespace.split($0.name).namespace == name }.map(\.keys)
            guard !expected.isEmpty else { continue }
            switch try restore(name, at: .latest) {
            case .success(let keys): #expect(keys == expected, "\(name)")
            case .failure(let error): #expect(!isReadable, "\(name): \(error)")
            }
        }
    }

    func checkVerification() throws {
        var problems: [String] = []
        let repository = try repository()
        repository.choice.preferred = [site.root.history]
        var warnings: [String] = []
        var listed: [String] = []
        let others = try repository.verify { result in
            problems += result.problems
            warnings += result.warnings
            listed.append("\(result.store.history ?? .zero)")
        }
        problems += others
        if isReadable, !site.hasLostFiles { #expect(problems == []) }
        for path in site.unreadable {
            let name = path.dropFirst(site.directory.path.count + 1)
            // A damaged list of recipients looks like a retired key, for which an ended history gets a note,
            // unless all its backups are gone.
            let isEncrypted = try Files.open(path, .read).read(at: 0, count: 4) == Array("age-".utf8)
            let notes = warnings.filter { $0.contains(name) || $0.contains("and other files") }
            let isExcused = !notes.isEmpty || !listed.contains { name.contains($0) }
            #expect(
                problems.contains { $0.contains(name) } || isEncrypted && isExcused,
                "\(name) is not reported")
        }
    }
}
