import Admission
import Primitives
import Store

/// Serves Range, Put, DeleteRange, Txn and Compact.
final class KVService {
    /// The store records the ranges of a transaction's writes in one row, which a checkpoint must hold.
    private static let maxRangeBytes: Int = Limits.valueBytes / 2
    /// A read that visits more keys runs on another thread.
    private static let maxInlineKeys = 4_096

    private let executor: CallExecutor
    private var pageCounts = PageCounts()

    init(_ executor: CallExecutor) { self.executor = executor }

    func serve(_ call: EtcdCall, _ fields: MessageReader) throws(EtcdError) {
        try serve(call, KVRequest(call.method, fields, maxOperations: executor.limits.transactionOperations))
    }

    func serve(_ call: EtcdCall, _ request: KVRequest) throws(EtcdError) {
        switch request {
        case .range(let request): range(call, request)
        case .put(let request): try put(call, request)
        case .deleteRange(let request): try deleteRange(call, request)
        case .txn(let request): try txn(call, request)
        case .compact(let revision):
            guard revision >= 0 else { throw .compacted }
            call.audit()
            call.auditDetails.setParameter("revision", to: String(revision))
            executor.write(call, action: CompactBelow { $0.revision = Revision(UInt64(revision)) }) {
                [executor] _ in
                executor.respond(call)
            }
        }
    }

    // MARK: Reads

    private func range(_ call: EtcdCall, _ request: RangeRequest) {
        let read = request.read
        let priority: Priority = read.range.onlyKey == nil ? .bulk : .ordinary
        call.readKey = read.range.start
        call.heldPermissions = [RequiredPermission(.read, .kv, .all(read.range))]
        executor.read(call, isLinearizable: !request.isSerializable, priority: priority) { [self] in
            executor.authorize(call, call.heldPermissions) { [self] in perform(read, for: call) }
        }
    }

    private func perform(_ read: RangeRead, for call: EtcdCall) {
        typealias Page = (result: RangeResult, bytes: Int, current: Revision)
        let earlier =
            read.limit == nil
            ? nil : pageCounts.page(before: read.range, at: read.revision ?? executor.replica.header.revision)
        let counted = earlier.map { KeyRange(start: $0.range.start, end: read.range.start) } ?? read.range
        @Sendable func page(in state: Keyspace) -> Result<Page, EtcdError> {
            var count: Int?
            if let earlier, earlier.revision == read.revision ?? state.revision {
                count = try? earlier.count - state.countKeys(in: counted, at: earlier.revision).get()
            }
            return state.read(read, knownCount: count).mapError(EtcdError.init).map {
                ($0, $0.rows.responseBytes(withValues: !read.omitsValues), state.revision)
            }
        }
        func respond(_ page: Page) {
            if page.result.more {
                pageCounts.record(
                    .init(
                        range: read.range, revision: read.revision ?? page.current, count: page.result.count))
            }
            executor.respond(call, at: page.current, bytes: page.bytes) {
                $0.rangeResponse(page.result, withValues: !read.omitsValues)
            }
        }
        var result: Result<Page, EtcdError>?
        executor.replica.withKeyspace { keyspace in
            guard Self.cost(of: read, counting: counted, in: keyspace) <= Self.maxInlineKeys else { return }
            result = page(in: keyspace)
        }
        guard let result else { return executor.scan(for: call, page, then: respond) }
        executor.finish(call, result, respond)
    }

    /// Estimates how many keys a read visits, up to a little more than ``maxInlineKeys``.
    private static func cost(of read: RangeRead, counting counted: KeyRange, in keyspace: Keyspace) -> Int {
        let isPast = read.revision.map { $0 < keyspace.revision } ?? false
        if isPast, !keyspace.isHistoryComplete { return maxInlineKeys + 1 }
        guard read.range.onlyKey == nil else { return 1 }
        let rows = min(
            read.scanLimit ?? .max,
            keyspace.countKeys(in: read.range, upTo: min(read.scanLimit ?? .max, maxInlineKeys)))
        guard isPast else {
            return rows + keyspace.countKeys(in: counted, upTo: maxInlineKeys * Keyspace.keysPerCountStep)
                / Keyspace.keysPerCountStep + 1
        }
        return rows + keyspace.countKeys(in: counted, upTo: maxInlineKeys)
            + keyspace.countTombstones(in: read.range, upTo: maxInlineKeys)
    }

    private func read(_ transaction: RangeTransaction, for call: EtcdCall) {
        let keyspace = executor.replica.keyspace
        let maxBytes = max(executor.scheduler.node.responses.limit, CallExecutor.maxInlineBytes)
        var cost = 0
        func add(_ read: RangeRead) {
            if cost <= Self.maxInlineKeys { cost += Self.cost(of: read, counting: read.range, in: keyspace) }
        }
        transaction.forEachRange { range, _ in add(RangeRead(range)) }
        transaction.forEachStep { if case .read(let read) = $0, read.revision != nil { add(read) } }
        @Sendable func evaluate(in state: Keyspace) -> Result<RangeTransactionResult, EtcdError> {
            Result { () throws(Rejection) in try state.read(transaction, maxBytes: maxBytes) }
                .mapError { $0 == .transaction(.readLimitExceeded) ? .responseTooLarge : EtcdError($0) }
        }
        func respond(_ result: RangeTransactionResult) {
            executor.respond(call, at: result.revision, bytes: result.responseBytes) {
                $0.txnResponse(result, to: transaction)
            }
        }
        guard cost <= Self.maxInlineKeys else { return executor.scan(for: call, evaluate, then: respond) }
        executor.finish(call, evaluate(in: keyspace), respond)
    }

    // MARK: Writes

    private func put(_ call: EtcdCall, _ put: RangeTransaction.Put) throws(EtcdError) {
        guard let value = put.value, put.lease != .current, !put.returnsPrevious else {
            return try write(step: .put(put), for: call)
        }
        guard put.key.count + value.count < executor.limits.requestBytes else { throw .requestTooLarge }
        call.audit(keys: [put.key])
        let operation: Operation =
            put.lease.map {
                .leasedPut(key: put.key, value: value, guard: nil, returnPrevious: false, lease: $0)
            }
            ?? .put(key: put.key, value: value, guard: nil, returnPrevious: false)
        executor.authorize(call, [RequiredPermission(.write, .kv, .name(put.key))]) { [executor] in
            executor.write(call, operation) { outcome in
                if case .put(let put) = outcome {
                    call.auditDetails.revision = put.revision.rawValue
                    executor.respond(call, at: put.revision, bytes: 0) { _ in }
                }
            }
        }
    }

    private func deleteRange(_ call: EtcdCall, _ request: DeleteRangeRequest) throws(EtcdError) {
        let range = request.range
        guard !request.returnsPrevious else {
            return try write(step: .delete(range, returnsPrevious: true), for: call)
        }
        call.audit(keys: [range.start])
        call.auditDetails.addDeletion(of: range)
        let operation: Operation =
            range.onlyKey.map { .delete(key: $0, guard: nil, returnPrevious: false, mustExist: false) }
            ?? .deleteRange(range)
        executor.authorize(call, [RequiredPermission(.write, .kv, .all(range))]) { [executor] in
            executor.write(call, operation) { outcome in
                guard case .deleted(let count, let revision, _) = outcome else { return }
                call.auditDetails.isUnchanged = count == 0
                if count > 0 { call.auditDetails.revision = revision.rawValue }
                executor.respond(call, at: revision, bytes: 0) { $0.int64(2, "deleted", Int64(count)) }
            }
        }
    }

    private func txn(_ call: EtcdCall, _ request: TxnRequest) throws(EtcdError) {
        guard request.transaction.isReadOnly else { return try write(request, for: call) }
        let transaction = request.transaction
        transaction.forEachRange { range, _ in call.readKey = call.readKey ?? range.start }
        call.heldPermissions = transaction.keyPermissions
        executor.read(call, isLinearizable: !request.isSerializable) { [self] in
            executor.authorize(call, call.heldPermissions) { [self] in read(transaction, for: call) }
        }
    }

    /// Performs a put or deletion with options that only a transaction has.
    private func write(step: RangeTransaction.Step, for call: EtcdCall) throws(EtcdError) {
        try write(TxnRequest(RangeTransaction(then: [step]), isSerializable: false), for: call)
    }

    private func write(_ request: TxnRequest, for call: EtcdCall) throws(EtcdError) {
        let summary: RangeTransaction.Summary = request.transaction.summary
        let size: Int = call.encoding == .protobuf ? call.receivedBytes : request.transaction.putBytes
        guard size < executor.limits.requestBytes, summary.rangeBytes <= Self.maxRangeBytes else {
            throw .requestTooLarge
        }
        call.audit(keys: request.writtenKeys)
        if !summary.hasOnlySingleKeys {
            request.transaction.forEachStep {
                if case .delete(let range, _) = $0 { call.auditDetails.addDeletion(of: range) }
            }
        }
        executor.authorize(call, request.transaction.keyPermissions) { [self] in
            executor.write(call, request.operation) { [self] in respond(to: request, of: call, $0) }
        }
    }

    private func respond(to request: TxnRequest, of call: EtcdCall, _ outcome: Outcome) {
        guard let result = outcome.output(RangeTransactionResult.self) else {
            return call.finish(CallExecutor.unexpectedResult)
        }
        call.auditDetails.record(result, of: request.transaction)
        call.auditDetails.isUnchanged =
            !result.succeeded && RangeTransaction(then: request.transaction.failure).isReadOnly
        let isTransaction: Bool = call.method == .txn
        executor.respond(call, at: result.revision, bytes: result.responseBytes, isCommitted: true) {
            writer in
            if isTransaction { return writer.txnResponse(result, to: request.transaction) }
            writer.response(result.steps[0], to: request.transaction.success[0])
        }
    }
}
