import Platform
import Primitives
import Store
import Testing

@testable import Backups
@testable import NodeSettings
@testable import Storage

/// A destination whose calls fail, before or after they have taken effect.
private final class FailingDestination: BackupDestination {
    private final class Upload: BackupUpload {
        let base: any BackupUpload
        let owner: FailingDestination

        init(_ base: any BackupUpload, _ owner: FailingDestination) {
            (self.base, self.owner) = (base, owner)
        }
        func append(_ chunk: [UInt8]) throws { try owner.call { try base.append(chunk) } }
        func finish() throws { try owner.call(base.finish) }
    }

    struct Failure: Error {}

    private let base: any BackupDestination
    private let fails: () -> Bool
    private let onKept: () -> Void

    init(_ base: any BackupDestination, fails: @escaping () -> Bool, onKept: @escaping () -> Void) {
        (self.base, self.fails, self.onKept) = (base, fails, onKept)
    }

    func call<Value>(_ body: () throws -> Value) throws -> Value {
        if fails() { throw Failure() }
        let value = try body()
        if fails() { throw Failure() }
        return value
    }

    var freeBytes: Int? { nil }
    func list() throws -> [String] { try call(base.list) }
    func create(_ name: String) throws -> any BackupUpload { Upload(try base.create(name), self) }
    func remove(_ name: String) throws {
        do { try call { try base.remove(name) } } catch {
            onKept()
            throw error
        }
    }
    func removeUnfinished(where isSelected: (String) -> Bool) { base.removeUnfinished(where: isSelected) }
    func size(of name: String) -> Int { 0 }
}

/// A cluster whose disks are rolled back and cloned, and whose standby takes over.
final class FailoverSite {
    private(set) var restores = 0
    private let directory: TemporaryDirectory
    private let clock = ModelClock()
    private let plan: ScheduledBackups
    private var random: SeededRandom
    private var store: ModelStore
    private var snapshot: ModelStore?
    private var standby: StoreFollower?
    /// Whether a clone has written files, so that a restore may ask for the history.
    private var isShared = false
    /// Whether the last listing has shown no other log. A real node counts the opposite as lag.
    private var isAudited = false
    /// Until the cluster writes its next marker, a clone's history looks like that after a rollback.
    private var awaitsMarker = false
    /// An expired backup that could not be deleted lacks its incremental files, which `verify` reports.
    private var hasExpiredGap = false

    init(seed: UInt64) throws {
        directory = try TemporaryDirectory()
        random = SeededRandom(seed: seed)
        plan = try ScheduledBackups(to: directory.path, every: .seconds(240), count: 2) { _ in nil }
        store = try ModelStore(
            Namespace.defaultName, history: HistoryID(random.next()), cluster: ClusterID(7), clock: clock,
            parent: nil)
        store.wrap = { [unowned self] in
            FailingDestination($0) {
                self.pick(40) == 0
            } onKept: {
                self.hasExpiredGap = true
            }
        }
    }

    private func pick(_ bound: UInt64) -> UInt64 { random.next(below: bound) }
    private func put(on store: ModelStore) { store.put(UInt8(pick(4)), UInt8(pick(250))) }

    func step() throws {
        clock.advance(by: 60_000)
        switch pick(12) {
        case 0: store.elect()
        case 1, 2: snapshot = try ModelStore(copying: store)
        case 3, 4:
            guard let old = snapshot else { break }
            store = try ModelStore(copying: old)
            store.elect()
        case 5 where pick(2) == 0:
            let clone = try ModelStore(copying: snapshot ?? store)
            clone.elect()
            for _ in 0..<pick(4) { put(on: clone) }
            try backUp(clone)
            (isShared, awaitsMarker) = (true, true)
            clock.advance(by: 5_000)
        case 6: try promote()
        default: break
        }
        for _ in 0..<pick(4) { put(on: store) }
        isAudited = try backUp(store)
        try follow()
    }

    /// Returns whether the store has checked the location.
    @discardableResult
    private func backUp(_ store: ModelStore) throws -> Bool {
        var isAudited = false
        do {
            if let file = try store.foreignFile(in: plan) {
                let generation = (store.state.backupBranch?.generation ?? 0) + 1
                #expect(store.branch(to: HistoryID(random.next()), because: file, generation: generation))
            }
            isAudited = true
            store.description = StoreDescription(
                nil, among: [], in: try #require(ClusterLineage(of: store.state)))
            try store.backUp(to: plan, isFull: pick(4) == 0)
            try BackupMarker(history: store.history, claims: [store.claim]).write(
                to: store.wrap(plan.open()), node: "n1", isFinal: false)
            if store === self.store { awaitsMarker = false }
        } catch is FailingDestination.Failure {}
        return isAudited
    }

    private func follow() throws {
        guard isAudited, store.hasBackup else { return }
        let files = BackupFiles(plan.target, identities: [])
        if let standby, standby.history == store.history,
            (try? standby.advance(with: [], lists: true, isFinal: true, in: files)) != nil
        {
            return
        }
        let roots = try BackupIndex(files, choice: HistoryChoice()).roots
        let history = try #require(roots.first { $0.id == store.history })
        standby = try StoreFollower(store.name, from: history, beside: roots, upTo: nil, in: files)
    }

    private func promote() throws {
        guard isAudited, let follower = standby, follower.history == store.history, store.hasBackup else {
            return
        }
        let state = follower.take().keyspace
        let keys = ModelStore.keys(of: state)
        #expect(store.keys(since: follower.completeUntil.milliseconds).contains(keys))
        if store.lag.isComplete { #expect(keys == store.keys) }
        let cluster = ClusterID(random.next())
        let succession = SiteRecord.Succession(
            of: try #require(state.historyID), history: follower.history, by: cluster)
        try SiteDirectory(in: plan.target).write(.succession(succession))
        let old = store
        store = try ModelStore(copying: old, promoting: (state, HistoryID(random.next()), cluster))
        (standby, snapshot) = (nil, nil)
        try backUp(store)
        // The old site has yet to see the record.
        clock.advance(by: 5_000)
        put(on: old)
        try backUp(old)
        if old.history != follower.history { (isShared, awaitsMarker) = (true, true) }
    }

    /// Whenever the lag is 0 or the verification passes, a restore equals the model, or asks for the history.
    /// A response that is cut short can only make it fail.
    func check() throws {
        guard isAudited, store.hasBackup else { return }
        let isCut = pick(4) == 0
        let names = try Files.list(directory.path).filter { $0 != SiteRecord.directory }.sorted()
        let path = "\(directory.path)/\(names[Int(pick(UInt64(names.count)))])"
        let file = try Files.open(path, .update)
        let bytes = try file.read(at: 0, count: Int(file.size()))
        if isCut { try file.resize(to: Int64(pick(UInt64(bytes.count)))) }
        defer { try? file.write(bytes, at: 0) }

        let repository = BackupRepository(plan.target)
        if awaitsMarker { repository.choice.required = [store.history] }
        var problems: [String] = []
        var end: WallTime?
        do {
            let others = try repository.verify { result in
                problems += result.problems
                if result.store.history == store.history { end = result.store.spans.last?.upperBound }
            }
            problems += others
        } catch { problems.append(error.message) }
        #expect(problems.isEmpty || isCut || isShared || hasExpiredGap, "\(problems)")
        guard problems.isEmpty || store.lag.isComplete else { return }
        var result = restore(from: repository)
        if case .failure(let error) = result, isShared, error.message.contains("--history"), !problems.isEmpty
        {
            repository.choice.required = [store.history]
            result = restore(from: repository)
        }
        switch result {
        case .failure(let error): #expect(isCut && !problems.isEmpty, "\(error)")
        case .success(let keys) where store.lag.isComplete:
            #expect(keys == store.keys, "\(store.history) in \(names)")
        case .success(let keys): #expect(store.keys(since: try #require(end).milliseconds).contains(keys))
        }
        restores += 1
    }

    private func restore(from repository: BackupRepository) -> Result<ModelStore.Keys, BackupReadError> {
        Result { () throws(BackupReadError) in
            let plan = try repository.plan(namespace: Namespace.defaultName, at: .latest)
            return ModelStore.keys(
                of: try repository.load(plan.stores[0], at: .latest) { _ in true }.keyspace)
        }
    }
}
