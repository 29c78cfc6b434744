import Admission
import Primitives
import Store

/// Serves the Lock and Election services with the recipe of etcd's Go client, so that both exclude each
/// other.
///
/// A candidate is the key `NAME/LEASE`, and the candidate with the oldest key leads.
final class ElectionService {
    /// The time to live of the lease for a request without one. Nothing renews it.
    private static let defaultLeaseMilliseconds: Int64 = 60_000
    private static let maxCandidates = 10_000
    private static let noLeader = EtcdError(.unknown, "election: no leader")

    private struct Candidate {
        let name: [UInt8], key: [UInt8], lease: Int64
        var revision: Int64 = 0

        var isCurrent: RangeTransaction.Comparison { .init(.only(key), .equal, .createRevision(revision)) }
        var resignation: RangeTransaction {
            RangeTransaction(if: [isCurrent], then: [.delete(.only(key), returnsPrevious: false)])
        }
    }

    private struct LeaderQuery: Hashable {
        let name: [UInt8], revision: Revision
    }

    private let executor: CallExecutor
    private let hub: WatchHub
    /// Recent leaders' keys, so that an election's observers share one scan of its candidates.
    private var leaderKeys: [LeaderQuery: [UInt8]?] = [:]
    /// The store's revision when `leaderKeys` was last cleared.
    private var cacheRevision: Revision = .zero

    init(_ executor: CallExecutor, _ hub: WatchHub) { (self.executor, self.hub) = (executor, hub) }

    private static func candidates(of name: [UInt8]) -> KeyRange { .prefix(name + [UInt8(ascii: "/")]) }

    func serve(_ call: EtcdCall, _ fields: MessageReader) throws(EtcdError) {
        guard call.receivedBytes < executor.limits.requestBytes else { throw .requestTooLarge }
        switch call.method {
        case .unlock:
            let key = try fields.bytes(1, "key")
            try validate(key: key)
            change(key, by: RangeTransaction(then: [.delete(.only(key), returnsPrevious: false)]), for: call)
        case .proclaim, .resign:
            guard let leader = try fields.message(1, "leader") else {
                throw EtcdError(.unknown, "\"leader\" field must be provided")
            }
            let candidate = Candidate(
                name: [], key: try leader.bytes(2, "key"), lease: try leader.int64(4, "lease"),
                revision: try leader.int64(3, "rev"))
            try validate(key: candidate.key)
            guard call.method == .proclaim else {
                return change(candidate.key, by: candidate.resignation, for: call)
            }
            let put = RangeTransaction.Put(
                key: candidate.key, value: try fields.bytes(2, "value"), lease: .current)
            change(
                candidate.key, by: RangeTransaction(if: [candidate.isCurrent], then: [.put(put)]), for: call)
        default:
            let name = try fields.bytes(1, "name")
            try validate(key: name + [UInt8](repeating: 0, count: 18))
            let isCandidate = call.method == .lock || call.method == .campaign
            let lease = isCandidate ? try fields.int64(2, "lease") : 0
            let value = call.method == .campaign ? try fields.bytes(3, "value") : []
            call.heldPermissions = [RequiredPermission(.read, .kv, .all(Self.candidates(of: name)))]
            executor.authorize(call, call.heldPermissions) { [self] in
                guard !isCandidate else { return campaign(call, name, lease: lease, value: value) }
                executor.read(call) { [self] in
                    call.method == .leader ? leader(call, name) : observe(call, name)
                }
            }
        }
    }

    private func change(_ key: [UInt8], by transaction: RangeTransaction, for call: EtcdCall) {
        call.audit(keys: [key])
        executor.write(call, action: ApplyRangeTransaction(transaction)) { [executor] result in
            call.auditDetails.record(result, of: transaction)
            guard result.succeeded || call.method != .proclaim else {
                return call.finish(EtcdError(.unknown, "election: not leader"))
            }
            executor.respond(call, at: result.revision)
        }
    }

    /// Returns the oldest candidate, or the newest one before `before`.
    private func findCandidate(
        _ name: [UInt8], before: Int64? = nil, at revision: Revision? = nil
    ) throws(EtcdError) -> Row? {
        let (keyspace, range) = (executor.replica.keyspace, Self.candidates(of: name))
        guard keyspace.countKeys(in: range, upTo: Self.maxCandidates) <= Self.maxCandidates else {
            throw EtcdError(.resourceExhausted, "more than \(Self.maxCandidates) keys begin with this name")
        }
        var found: Row?
        let result = keyspace.forEach(in: range, at: revision, withValues: false) { row in
            if let before, row.createRevision.rawValue >= before { return true }
            let (new, best) = (row.createRevision, found?.createRevision)
            if best.map({ before == nil ? new < $0 : new > $0 }) ?? true { found = row }
            return true
        }
        if case .failure(let error) = result { throw EtcdError(error) }
        return found
    }

    // MARK: Campaigning

    private func campaign(_ call: EtcdCall, _ name: [UInt8], lease: Int64, value: [UInt8]) {
        guard lease != 0 else {
            let grant = GrantLease(LeaseSettings(timeToLive: Self.defaultLeaseMilliseconds))
            return executor.write(call, action: grant) { [self] outcome in
                guard case .granted(let granted) = outcome, !call.isFinished else { return }
                campaign(call, name, lease: LeaseNumber.number(of: granted.id), value: value)
            }
        }
        var candidate = Candidate(name: name, key: name + "/\(String(lease, radix: 16))".utf8, lease: lease)
        let key = KeyRange.only(candidate.key)
        let put = RangeTransaction.Put(
            key: candidate.key, value: value, lease: .existing(LeaseNumber.id(of: lease)))
        let update = RangeTransaction(if: [.init(key, .notEqual, .value(value))], then: [.put(put)])
        let transaction = RangeTransaction(
            if: [candidate.isCurrent], then: [.put(put)],
            else: [.read(RangeRead(key))] + (call.method == .campaign ? [.transaction(update)] : []))
        call.audit(keys: [candidate.key])
        executor.write(call, action: ApplyRangeTransaction(transaction)) { [self] result in
            var created = result.revision
            if case .read(let read, _)? = result.steps.first, let row = read.rows.first {
                created = row.createRevision
            }
            candidate.revision = Int64(created.rawValue)
            wait(call, candidate, ownsKey: result.succeeded)
        }
    }

    /// Waits until no older candidate is left. If the client gives up, a key that this call created is
    /// deleted. If this node fails the call, the key stays: a retry elsewhere may already have won with it.
    private func wait(_ call: EtcdCall, _ candidate: Candidate, ownsKey: Bool) {
        func withdraw() {
            guard ownsKey else { return }
            executor.replica.propose(.act(ApplyRangeTransaction(candidate.resignation)), by: call.caller) {
                _ in
            }
        }
        guard !call.isFinished else { return withdraw() }
        call.cleanUp = { if $0 { withdraw() } }
        do throws(EtcdError) {
            guard let predecessor = try findCandidate(candidate.name, before: candidate.revision) else {
                // This node may not know yet that the candidate's lease has expired.
                return executor.read(call) { [self] in win(call, candidate) }
            }
            if !call.holds(.waiter), call.acquire(.waiter) != nil { throw .tooManyRequests }
            let current = executor.replica.header.revision
            let watcher = Watcher(.only(predecessor.key), from: current.next, for: call)
            let retry = { [self] in
                hub.remove(watcher)
                wait(call, candidate, ownsKey: ownsKey)
            }
            (watcher.omitsPuts, watcher.onEvents, watcher.onCompacted) = (
                true, { _ in retry() }, { _ in retry() }
            )
            call.cleanUp = { [hub] isCancelled in
                hub.remove(watcher)
                if isCancelled { withdraw() }
            }
            hub.add(watcher, at: current)
        } catch {
            withdraw()
            call.finish(error)
        }
    }

    private func win(_ call: EtcdCall, _ candidate: Candidate) {
        let row = try? executor.replica.keyspace.row(candidate.key).get()
        guard row?.createRevision.rawValue == UInt64(candidate.revision) else {
            return call.finish(EtcdError(.unknown, "mutex: session is expired"))
        }
        executor.respond(call) { writer in
            guard call.method == .campaign else { return writer.bytes(2, "key", candidate.key) }
            writer.message(2, "leader") { writer in
                writer.bytes(1, "name", candidate.name)
                writer.bytes(2, "key", candidate.key)
                writer.int64(3, "rev", candidate.revision)
                writer.int64(4, "lease", candidate.lease)
            }
        }
    }

    // MARK: Observing

    private func findLeader(_ name: [UInt8], at revision: Revision) throws(EtcdError) -> Row? {
        let query = LeaderQuery(name: name, revision: revision)
        if let cached = leaderKeys[query] {
            guard let key = cached else { return nil }
            return try executor.replica.keyspace.row(key, at: revision).mapError { EtcdError($0) }.get()
        }
        let leader: Row? = try findCandidate(name, at: revision)
        let current: Revision = executor.replica.header.revision
        if cacheRevision != current || leaderKeys.count == WatchHub.changesPerStep {
            (leaderKeys, cacheRevision) = ([:], current)
        }
        leaderKeys[query] = .some(leader?.key)
        return leader
    }

    private func leader(_ call: EtcdCall, _ name: [UInt8]) {
        do throws(EtcdError) {
            guard let row = try findCandidate(name) else { throw Self.noLeader }
            executor.respond(call) { $0.message(2, "kv") { $0.keyValue(row) } }
        } catch { call.finish(error) }
    }

    private func observe(_ call: EtcdCall, _ name: [UInt8]) {
        if let exceeded = call.acquire(.watch) { return call.refuse(.limited(exceeded)) }
        var leader: Row?
        func report(at revision: Revision, knownLeader: Row? = nil) {
            do throws(EtcdError) {
                let previous = leader
                leader = if let knownLeader { knownLeader } else { try findLeader(name, at: revision) }
                guard let leader, leader != previous else { return }
                call.send { writer in
                    writer.header(executor.replica.header.at(revision))
                    writer.message(2, "kv") { $0.keyValue(leader) }
                }
            } catch { call.finish(error) }
        }
        let current = executor.replica.header.revision
        let watcher = Watcher(Self.candidates(of: name), from: current.next, for: call)
        watcher.onEvents = { events in
            // While there is a leader, only a change of its own key matters.
            for event in events where leader == nil || leader?.key == event.row.key {
                let isUpdate: Bool = event.row.createRevision == leader?.createRevision
                report(at: event.row.modRevision, knownLeader: isUpdate ? event.row : nil)
            }
        }
        watcher.onCompacted = { _ in call.finish(.compacted) }
        call.cleanUp = { [hub] _ in hub.remove(watcher) }
        hub.add(watcher, at: current)
        report(at: current)
    }
}
