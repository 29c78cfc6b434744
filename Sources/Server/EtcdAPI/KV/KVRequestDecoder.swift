import Admission
import Store

/// A valid request of the KV service.
enum KVRequest {
    case range(RangeRequest)
    case put(RangeTransaction.Put)
    case deleteRange(DeleteRangeRequest)
    case txn(TxnRequest)
    case compact(revision: Int64)

    init(_ method: EtcdMethod, _ fields: MessageReader, maxOperations: Int) throws(EtcdError) {
        switch method {
        case .range: self = .range(try RangeRequest(fields))
        case .put: self = .put(try RangeTransaction.Put(fields))
        case .deleteRange: self = .deleteRange(try DeleteRangeRequest(fields))
        case .txn: self = .txn(try TxnRequest(fields, maxOperations: maxOperations))
        default: self = .compact(revision: try fields.int64(1, "revision"))
        }
    }
}

/// A request that was decoded before its call began.
package final class DecodedRequest: Sendable {
    let request: KVRequest

    fileprivate init(_ request: KVRequest) { self.request = request }
}

/// Decodes requests of the KV service on the thread of their connection.
package struct KVRequestDecoder: Sendable {
    private let maxOperations: Int

    package init(maxOperations: Int) { self.maxOperations = maxOperations }

    /// Returns nil for another service, and for a large or invalid message. Those wait for admission.
    package func decode(_ message: [UInt8], of method: EtcdMethod, _ encoding: MessageEncoding)
        -> DecodedRequest?
    {
        guard message.count <= SizeLimits.eagerBodyBytes, method.route.service == .kv else { return nil }
        return try? DecodedRequest(
            KVRequest(method, MessageReader(message, encoding), maxOperations: maxOperations))
    }
}
