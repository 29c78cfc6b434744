// Reads and validates the requests of the KV service.

import Admission
import Primitives
import Store

extension KeyRange {
    /// Interprets `key` and `range_end`: no end means one key, and a zero byte means no upper bound.
    init(key: [UInt8], rangeEnd end: [UInt8]) {
        self = end.isEmpty ? .only(key) : KeyRange(start: key, end: end == [0] ? nil : end)
    }

    fileprivate init(_ fields: MessageReader, key: UInt64 = 1, end: UInt64 = 2) throws(EtcdError) {
        let (key, end) = (try fields.bytes(key, "key"), try fields.bytes(end, "range_end"))
        try validate(key: key)
        if !end.isEmpty { try validate(key: end) }
        self.init(key: key, rangeEnd: end)
    }
}

func validate(key: [UInt8]) throws(EtcdError) {
    guard !key.isEmpty else { throw .emptyKey }
    guard key.count <= SizeLimits.keyBytes else {
        throw .invalidArgument("a key may have at most \(SizeLimits.keyBytes) bytes")
    }
}

struct RangeRequest {
    private static let sortOrders = ["NONE", "ASCEND", "DESCEND"]
    /// In the order of `RangeRead.SortTarget`.
    private static let sortTargets = ["KEY", "VERSION", "CREATE", "MOD", "VALUE"]

    var read: RangeRead
    let isSerializable: Bool

    init(_ fields: MessageReader) throws(EtcdError) {
        read = RangeRead(try KeyRange(fields))
        let (limit, revision) = (try fields.int64(3, "limit"), try fields.int64(4, "revision"))
        if limit > 0 { read.limit = Int(limit) }
        if revision > 0 { read.revision = Revision(UInt64(revision)) }
        guard let order = try fields.choice(5, "sort_order", of: Self.sortOrders),
            let index = try fields.choice(6, "sort_target", of: Self.sortTargets),
            let target = RangeRead.SortTarget(rawValue: UInt8(index))
        else { throw .invalidSortOption }
        (read.isDescending, read.sortTarget) = (order == 2, target)
        isSerializable = try fields.bool(7, "serializable")
        read.omitsValues = try fields.bool(8, "keys_only")
        read.countsOnly = try fields.bool(9, "count_only")
        read.minModRevision = try fields.int64(10, "min_mod_revision")
        read.maxModRevision = try fields.int64(11, "max_mod_revision")
        read.minCreateRevision = try fields.int64(12, "min_create_revision")
        read.maxCreateRevision = try fields.int64(13, "max_create_revision")
    }
}

extension RangeTransaction.Put {
    init(_ fields: MessageReader) throws(EtcdError) {
        let (key, value) = (try fields.bytes(1, "key"), try fields.bytes(2, "value"))
        let lease = try fields.int64(3, "lease")
        let (ignoresValue, ignoresLease) = (
            try fields.bool(5, "ignore_value"), try fields.bool(6, "ignore_lease")
        )
        try validate(key: key)
        if ignoresValue, !value.isEmpty { throw .valueProvided }
        if ignoresLease, lease != 0 { throw .leaseProvided }
        self.init(
            key: key, value: ignoresValue ? nil : value,
            lease: ignoresLease ? .current : lease == 0 ? nil : .existing(LeaseNumber.id(of: lease)))
        returnsPrevious = try fields.bool(4, "prev_kv")
    }
}

struct DeleteRangeRequest {
    let range: KeyRange
    let returnsPrevious: Bool

    init(_ fields: MessageReader) throws(EtcdError) {
        (range, returnsPrevious) = (try KeyRange(fields), try fields.bool(3, "prev_kv"))
    }
}

extension RangeTransaction.Comparison {
    private static let results = ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"]
    private static let relations: [Transaction.Comparison] = [.equal, .greater, .less, .notEqual]
    private static let targets = ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"]

    fileprivate init(_ fields: MessageReader) throws(EtcdError) {
        guard let result = try fields.choice(1, "result", of: Self.results),
            let target = try fields.choice(2, "target", of: Self.targets)
        else { throw .invalidArgument("a comparison has an unknown result or target") }
        let operand: Operand =
            switch target {
            case 0: .version(try fields.int64(4, "version"))
            case 1: .createRevision(try fields.int64(5, "create_revision"))
            case 2: .modRevision(try fields.int64(6, "mod_revision"))
            case 3: .value(try fields.bytes(7, "value"))
            default: .lease(try fields.int64(8, "lease"))
            }
        self.init(try KeyRange(fields, key: 3, end: 64), Self.relations[result], operand)
    }
}

/// A transaction, with all that can be prepared for it on the thread that decodes it.
final class TxnRequest: Sendable {
    let transaction: RangeTransaction
    let operation: Operation
    /// Whether all steps are reads that may be stale.
    let isSerializable: Bool
    /// The keys, and the starts of the ranges, that any branch writes.
    let writtenKeys: [[UInt8]]

    init(_ transaction: RangeTransaction, isSerializable: Bool) {
        var written: [[UInt8]] = []
        transaction.forEachStep { step in
            switch step {
            case .put(let put): written.append(put.key)
            case .delete(let range, _): written.append(range.start)
            case .read, .transaction: break
            }
        }
        self.transaction = transaction
        self.isSerializable = isSerializable
        operation = .act(ApplyRangeTransaction(transaction))
        writtenKeys = written
    }

    convenience init(_ fields: MessageReader, maxOperations: Int = RangeTransaction.maxSteps)
        throws(EtcdError)
    {
        var reader: TxnReader = TxnReader()
        let transaction: RangeTransaction = try reader.read(fields, allowance: maxOperations, depth: 1)
        try Writes.check(transaction.success)
        try Writes.check(transaction.failure)
        self.init(transaction, isSerializable: reader.isSerializable)
    }
}

private struct TxnReader {
    private(set) var isSerializable = true
    private var steps = 0, comparisons = 0

    mutating func read(_ fields: MessageReader, allowance: Int, depth: Int) throws(EtcdError)
        -> RangeTransaction
    {
        let compare: Int = try fields.count(1, "compare")
        let success: Int = try fields.count(2, "success")
        let failure: Int = try fields.count(3, "failure")
        let longest: Int = max(compare, success, failure)
        steps += success + failure
        comparisons += compare
        guard longest <= allowance, max(steps, comparisons) <= RangeTransaction.maxSteps,
            depth <= RangeTransaction.maxDepth
        else { throw .tooManyOperations }
        func readStep(_ fields: MessageReader) throws(EtcdError) -> RangeTransaction.Step {
            try step(fields, allowance - longest, depth)
        }
        return RangeTransaction(
            if: try fields.messages(1, "compare", RangeTransaction.Comparison.init(_:)),
            then: try fields.messages(2, "success", readStep),
            else: try fields.messages(3, "failure", readStep))
    }

    private mutating func step(_ fields: MessageReader, _ allowance: Int, _ depth: Int) throws(EtcdError)
        -> RangeTransaction.Step
    {
        if let fields = try fields.message(1, "request_range") {
            let request = try RangeRequest(fields)
            isSerializable = isSerializable && request.isSerializable
            return .read(request.read)
        }
        isSerializable = false
        if let fields = try fields.message(2, "request_put") { return .put(try .init(fields)) }
        if let fields = try fields.message(3, "request_delete_range") {
            let request = try DeleteRangeRequest(fields)
            return .delete(request.range, returnsPrevious: request.returnsPrevious)
        }
        // etcd reports an operation without a request in these words.
        guard let fields = try fields.message(4, "request_txn") else { throw .keyNotFound }
        return .transaction(try read(fields, allowance: allowance, depth: depth + 1))
    }
}

/// The keys that a branch may write. No key may be put twice, or both put and deleted.
private struct Writes {
    private var puts = KeyRangeSet(), deletions = KeyRangeSet()

    static func check(_ steps: [RangeTransaction.Step]) throws(EtcdError) {
        // The usual branch is a single step, which can't conflict with itself.
        if steps.count > 1 {
            _ = try Writes(steps)
        } else if case .transaction? = steps.first {
            _ = try Writes(steps)
        }
    }

    private init(_ steps: [RangeTransaction.Step]) throws(EtcdError) {
        for step in steps {
            switch step {
            case .read: break
            case .put(let put): try add(puts: [.only(put.key)], deletions: [])
            case .delete(let range, _): try add(puts: [], deletions: [range])
            case .transaction(let nested):
                // Only one of the branches runs, so they do not conflict with each other.
                let (success, failure) = (try Writes(nested.success), try Writes(nested.failure))
                try add(
                    puts: success.puts.parts + failure.puts.parts,
                    deletions: success.deletions.parts + failure.deletions.parts)
            }
        }
    }

    private mutating func add(puts keys: [KeyRange], deletions ranges: [KeyRange]) throws(EtcdError) {
        if ranges.contains(where: puts.overlaps)
            || keys.contains(where: { puts.overlaps($0) || deletions.overlaps($0) })
        {
            throw .duplicateKey
        }
        for key in keys { puts.insert(key) }
        for range in ranges { deletions.insert(range) }
    }
}
