import Primitives
import Replication
import Store
import Testing

@testable import Simulator

/// The simulated clients' requests for leases, locks, queues and outcomes.
struct CoordinationWorkloadTests {
    private func plan(share: Int) -> CoordinationPlan {
        var plan = CoordinationPlan()
        plan.writesPerThousand = share
        return plan
    }

    @Test func `the workload issues every operation kind on few names, at the planned rate`() throws {
        var client = CoordinationClient(client: 3, plan: plan(share: 200), seed: 1)
        // The client needs a token for fenced writes.
        let request = LockRequest(LockID(.lock, "k0"), owner: "a")
        let acquire = CoordinationClient.Request(operation: .act(AcquireLock(request)))
        var script = CoordinationScript()
        let outcome = try #require(try script.apply(acquire.operation).outcome)
        client.record(acquire, .written(outcome))
        guard case .coordinated(.lock(.granted(let grant))) = outcome else {
            Issue.record("\(outcome)")
            return
        }
        let fence = Fence(grant.lock, token: grant.token)
        var kinds: Set<String> = []
        var count = 0
        for number in 0..<20_000 {
            guard let request = client.next() else { continue }
            count += 1
            let command = Command(
                requestID: RequestID(high: 1, low: UInt64(number)), time: WallTime(milliseconds: 0),
                operation: request.operation, idempotencyKey: request.idempotencyKey)
            #expect(try Command(decoding: command.encode()) == command)
            var operation = request.operation
            if case .fenced(let fences, let inner) = operation {
                #expect(fences.allSatisfy { $0 == fence } && !fences.isEmpty)
                kinds.insert(request.idempotencyKey == nil ? "fenced" : "fenced once")
                operation = inner
            }
            switch operation {
            case .coordinate(.act(let action)): kinds.insert("\(type(of: action.value))")
            case .coordinate(.cancel): kinds.insert("cancel")
            case .leasedPut(let key, _, _, _, _), .put(let key, _, _, _), .increment(let key, _),
                .delete(let key, _, _, _):
                #expect(key.first == CoordinationClient.keyPrefix)
                kinds.insert(request.idempotencyKey == nil ? "leased put" : "put once")
            default: Issue.record("\(request)")
            }
        }
        #expect((3_600...4_400).contains(count))
        for kind in [
            "GrantLease", "RenewLease", "RevokeLease", "AcquireLock", "PutSemaphore", "BreakLock",
            "PutBarrier", "ArriveAtBarrier", "LeaveBarrier", "ResetBarrier", "DeleteBarrier",
            "fenced", "fenced once", "PutQueue", "Enqueue", "ReceiveMessages", "leased put",
            "put once", "cancel", "AddTask", "ClaimTasks", "RegisterWorker", "RemoveWorker",
            "PutSchedule", "DeleteSchedule", "BeginJob", "PutGroup", "JoinGroup",
            "RegisterParticipant", "RemoveParticipant", "SendLoggedMessage",
        ] {
            #expect(kinds.contains(kind), "\(kind) of \(kinds)")
        }
        var idle = CoordinationClient(client: 3, plan: plan(share: 0), seed: 1)
        #expect((0..<1_000).allSatisfy { _ in idle.next() == nil })
    }

    @Test func `a client retries or cancels a request of unknown outcome`() throws {
        var client = CoordinationClient(client: 0, plan: plan(share: 500), seed: 2)
        let once = IdempotencyKey(key: "k", fingerprint: 7)
        let requested = CoordinationClient.Request(
            operation: .increment(key: Array("xn".utf8), by: 1), idempotencyKey: once)
        var (again, cancelled) = (0, 0)
        for number in 1...200 {
            let request = RequestID(high: 9, low: UInt64(number))
            client.record(requested, .unknown("no answer"))
            client.record(unknown: request)
            for _ in 0..<3 {
                let next = client.next()
                if next?.idempotencyKey == once { again += 1 }
                if next?.operation == .coordinate(.cancel(.id(request))) { cancelled += 1 }
            }
        }
        #expect(again > 100 && cancelled > 30)
    }

    @Test func `writes to keys outside the history are recorded as external revisions`() {
        var keyspace = Keyspace()
        var index = LogIndex.zero
        func put(_ key: String) {
            index = index.next
            let operation = Store.Operation.put(
                key: Array(key.utf8), value: [], guard: nil, returnPrevious: false)
            let command = Command(
                requestID: .none, time: WallTime(milliseconds: 0), operation: operation)
            _ = keyspace.apply(command, index: index, term: Term(1))
        }
        var others = ExternalRevisions()
        put("k1")
        put("x1")
        others.record(keyspace, at: 5)
        put("x2")
        put("k1")
        others.record(keyspace, at: 9)
        others.record(keyspace, at: 10)
        #expect(others.found.map(\.revision) == [Revision(3), Revision(4)])
        #expect(others.found.map(\.at) == [5, 9] && others.isComplete && others.recorded.count == 2)
    }
}
