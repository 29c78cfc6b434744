// Writes the responses of the KV service, after their headers.

import Primitives
import Store

extension MessageWriter {
    mutating func rangeResponse(_ result: RangeResult, withValues: Bool) {
        func minBytes(of row: Row) -> Int { withValues ? row.valueCount : 0 }
        messages(2, "kvs", result.rows, minBytes: minBytes) { $0.keyValue($1, withValue: withValues) }
        bool(3, "more", result.more)
        int64(4, "count", Int64(result.count))
    }

    /// Writes the response of a put, a deletion or a nested transaction.
    mutating func response(_ result: RangeTransactionResult.Step, to step: RangeTransaction.Step) {
        switch (result, step) {
        case (.read(let result, _), .read(let read)): rangeResponse(result, withValues: !read.omitsValues)
        case (.put(let previous?, _), _): message(2, "prev_kv") { $0.keyValue(previous) }
        case (.deleted(let count, let previous, _), _):
            int64(2, "deleted", Int64(count))
            messages(3, "prev_kvs", previous) { $0.keyValue($1) }
        case (.transaction(let result), .transaction(let nested)): txnResponse(result, to: nested)
        default: break
        }
    }

    mutating func txnResponse(_ result: RangeTransactionResult, to transaction: RangeTransaction) {
        bool(2, "succeeded", result.succeeded)
        let steps: [RangeTransaction.Step] = result.succeeded ? transaction.success : transaction.failure
        messages(3, "responses", 0..<min(steps.count, result.steps.count)) { writer, index in
            let (number, name, revision): (UInt64, StaticString, Revision) =
                switch result.steps[index] {
                case .read(_, let revision): (1, "response_range", revision)
                case .put(_, let revision): (2, "response_put", revision)
                case .deleted(_, _, let revision): (3, "response_delete_range", revision)
                case .transaction: (4, "response_txn", .zero)
                }
            writer.message(number, name) { writer in
                writer.header(ResponseHeader(revision: revision))
                writer.response(result.steps[index], to: steps[index])
            }
        }
    }
}
