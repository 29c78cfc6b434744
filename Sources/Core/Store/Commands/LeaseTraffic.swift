import Primitives

/// Recognizes renewals, heartbeats and releases. Rejecting one makes a client lose what it holds, or makes
/// others wait for it. They are therefore exempt from rate limits, and have a reserve in the log's queues.
package enum LeaseTraffic {
    /// The largest request body or command that counts, so that bulk data can't use the reserve.
    package static let maxBytes: Int = 8 << 10

    private static let unconditional: Set<ActionCode> = [
        RenewLease.code, RevokeLease.code, RenewLock.code, ReleaseLock.code, LeaveBarrier.code,
        ExtendMessage.code, AcknowledgeMessage.code, RequeueMessage.code, AcknowledgeOffset.code,
        HeartbeatTask.code, ReportTaskProgress.code, CompleteTask.code, FailTask.code, ReleaseTask.code,
        HeartbeatPart.code, CompletePart.code, FailPart.code, ReleasePart.code,
        SyncGroup.code, LeaveGroup.code, ReleaseMembership.code, RemoveWorker.code, RemoveParticipant.code,
        UpdateCheck.code, DeregisterInstance.code, RenewWaiters.code, SyncMembership.code, RevokeWorker.code,
        AcknowledgeInbox.code, ReturnMessages.code,
    ]

    /// Whether an operation only keeps or releases something that its client holds.
    ///
    /// Repeating a registration renews it. A relaying node has no `state`, and assumes a repetition.
    package static func includes(_ operation: Operation, in state: @autoclosure () -> Keyspace?) -> Bool {
        switch operation {
        case .fenced(_, let inner), .typed(_, let inner): includes(inner, in: state())
        case .leasedPut(let key, let value, _, false, .dedicated): isLeased(key, value: value, in: state())
        case .coordinate(.abandon): true
        case .coordinate(.act(let action)): includes(action: action.value, in: state)
        default: false
        }
    }

    /// The same for an encoded command.
    package static func includes(encoded payload: [UInt8], in state: @autoclosure () -> Keyspace?) -> Bool {
        guard payload.count <= maxBytes, let command = try? Command(decoding: payload) else { return false }
        return includes(command.operation, in: state())
    }

    /// Putting the same value with a TTL again renews a key.
    private static func isLeased(_ key: [UInt8], value: [UInt8], in state: Keyspace?) -> Bool {
        guard case .success(let item?)? = state?.get(key) else { return false }
        return item.lease != nil && item.value == value
    }

    private static func includes(action: any Action, in state: () -> Keyspace?) -> Bool {
        // Comparing codes first saves a series of failed casts on every write.
        func holds<A: Action>(for _: A.Type, _ test: (A, Keyspace) -> Bool) -> Bool {
            guard let action = action as? A else { return false }
            return state().map { test(action, $0) } ?? true
        }
        switch type(of: action).code {
        case ApplyRangeTransaction.code:
            // etcd's clients release a lock by deleting its key.
            guard let key = (action as? ApplyRangeTransaction)?.transaction.onlyDeletedKey,
                case .success(let item?)? = state()?.get(key)
            else { return false }
            return item.lease != nil
        case ApplyKeyOperations.code:
            return (action as? ApplyKeyOperations)?.operations.allSatisfy { $0.verb == .unlock } ?? false
        case RegisterInstance.code:
            guard let new = (action as? RegisterInstance)?.instance, let old = state()?.instance(new.key)
            else {
                return false
            }
            return new.storedBytes <= old.storedBytes && new.checks.contains { $0.definition.kind == .ttl }
                && new.checks.allSatisfy { old.indexOfCheck($0.id) != nil }
        case RegisterWorker.code: return holds(for: RegisterWorker.self) { $1.worker($0.name) != nil }
        case RegisterParticipant.code:
            return holds(for: RegisterParticipant.self) { $1.participant($0.name) != nil }
        case JoinGroup.code:
            return holds(for: JoinGroup.self) { $1.groupMember($0.worker, of: $0.group) != nil }
        case ClaimMembership.code:
            return holds(for: ClaimMembership.self) {
                $0.lease != nil && $1.groupMember($0.join.worker, of: $0.join.group) != nil
            }
        case let code: return unconditional.contains(code)
        }
    }
}

extension RangeTransaction {
    /// The key that the transaction deletes, if it touches no other and has no other step.
    fileprivate var onlyDeletedKey: [UInt8]? {
        guard success.count == 1, failure.isEmpty, case .delete(let range, _) = success[0],
            comparisons.allSatisfy({ $0.range == range })
        else { return nil }
        return range.onlyKey
    }
}
