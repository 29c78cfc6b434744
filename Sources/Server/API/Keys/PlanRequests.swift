// Parsing of requests that look up or cancel an earlier request.

import HTTP
import Primitives
import Store

extension HTTPAPI {
    /// Parses `GET /requests/{id}`, which looks up the outcome of an earlier request.
    func planRequest(_ request: RequestContext) throws(Problem) -> Plan {
        .read(
            ReadPlan(
                target: .request(try requestName(request), displayID: request.capture),
                freshness: try freshness(request.parameters), wait: nil, traits: request.traits))
    }

    /// Parses `POST /requests/{id}/cancel`.
    func planCancelRequest(_ request: RequestContext) throws(Problem) -> Plan {
        .write(
            try write(
                .operation(.coordinate(.cancel(try requestName(request)))), .request(request.capture), request
            ))
    }

    private func requestName(_ request: RequestContext) throws(Problem) -> RequestReference {
        let name = try request.name("request id")
        if name.hasPrefix("key:") {
            let key = name.dropFirst(4)
            guard IdempotencyKey.isValid(Array(key.utf8)) else {
                throw Problem(
                    .badRequest,
                    "an idempotency key must be 1 to \(IdempotencyKey.maxBytes) visible ASCII characters")
            }
            return .key(String(key), principal: "")
        }
        guard let id = RequestID(name) else {
            throw Problem(
                .badRequest,
                "'\(readable(name.utf8))' is neither a request id (26 characters, from "
                    + "Parley-Request-Id) nor key: followed by an idempotency key")
        }
        return .id(id)
    }
}
