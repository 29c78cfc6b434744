import Primitives
import Testing

@testable import Store

@Suite struct BackupBranchTests {
    private func apply(
        _ operation: Store.Operation, to state: inout Keyspace, term: UInt64, at time: Int64 = 1
    ) {
        let command = Command(requestID: .none, time: WallTime(milliseconds: time), operation: operation)
        _ = state.apply(command, index: state.appliedIndex.next, term: Term(term))
    }

    private let put = Store.Operation.put(key: [1], value: [1], guard: nil, returnPrevious: false)

    private func identified() -> Keyspace {
        var state = Keyspace()
        apply(.act(IdentifyHistory { $0.id = HistoryID(1) }), to: &state, term: 1)
        return state
    }

    @Test func `copies that continue in the same term differ from their first command`() {
        var (first, second) = (identified(), identified())
        first.skip(index: LogIndex(2), term: Term(2))
        second.skip(index: LogIndex(2), term: Term(2))
        apply(put, to: &first, term: 2, at: 5)
        apply(put, to: &second, term: 2, at: 6)
        for index in 1...3 as ClosedRange<UInt64> {
            let digest = second.logChain.digest(at: LogIndex(index))
            #expect(digest != nil && first.logChain.contradicts(digest, at: LogIndex(index)) == (index == 3))
        }
    }

    @Test func `a state that is read from a checkpoint continues the same chain`() throws {
        var state = identified()
        var writer = CheckpointWriter(state, cluster: ClusterID(1))
        var reader = CheckpointReader()
        while let chunk = writer.next() { try reader.receive(chunk) }
        var copy = try reader.finish()
        for term in [1, 1, 2] as [UInt64] {
            apply(put, to: &state, term: term)
            apply(put, to: &copy, term: term)
        }
        #expect(copy.digest == state.digest)
    }

    @Test func `below level 6, entries add no chain`() {
        var state = Keyspace(level: .oldestServed)
        apply(put, to: &state, term: 1)
        #expect(state.logChain.isEmpty)
    }

    @Test(arguments: [(1, false, false), (1, true, true), (2, false, true), (9, false, true)])
    func `only a file that is not of this log begins a history`(index: UInt64, differs: Bool, branches: Bool)
    {
        var state = identified()
        var action = BranchBackups()
        (action.from, action.to, action.foreignIndex) = (HistoryID(1), HistoryID(2), LogIndex(index))
        action.foreignDigest = state.logChain.digest(at: LogIndex(1)).map { differs ? ~$0 : $0 }
        apply(.act(action), to: &state, term: 1)
        #expect(state.backupHistory == HistoryID(branches ? 2 : 1))
        #expect(state.historyID == HistoryID(1))
        #expect(state.ancestors == (branches ? [HistoryID(1)] : []))
    }

    @Test func `a restored state does not inherit the location`() {
        var state = identified()
        apply(.act(SetBackups { $0.setting = BackupSetting { $0.destination = "/b" } }), to: &state, term: 1)
        for id in [5, 6] as [UInt64] {
            apply(.act(IdentifyBackupLocation { ($0.destination, $0.id) = ("/b", id) }), to: &state, term: 1)
        }
        #expect(state.backupSetting?.destination == "/b" && state.backupLocation(at: "/b")?.id == 5)
        state.beginNewHistory()
        #expect(state.backupSetting == nil && state.backupLocation(at: "/b") == nil)
    }
}
