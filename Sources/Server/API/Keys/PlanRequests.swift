// Parsing of requests that look up or cancel an earlier request.

import HTTP
import Primitives
import Store

extension NativeAPI {
    /// `GET /requests/{id}`.
    func planRequest(_ asked: Asked) throws(Problem) -> Plan {
        .read(
            ReadPlan(
                target: .request(try requestName(asked), shown: asked.capture),
                freshness: try freshness(asked.parameters), wait: nil, traits: asked.traits))
    }

    /// `POST /requests/{id}/cancel`.
    func planCancelRequest(_ asked: Asked) throws(Problem) -> Plan {
        .write(
            try write(
                .operation(.coordinate(.cancel(try requestName(asked)))), .request(asked.capture), asked))
    }

    private func requestName(_ asked: Asked) throws(Problem) -> RequestName {
        let name = try asked.name("request id")
        if name.hasPrefix("key:") {
            let key = name.dropFirst(4)
            guard OnceKey.isValid(Array(key.utf8)) else {
                throw Problem(
                    .badRequest, "an idempotency key must be 1 to \(OnceKey.mostBytes) visible characters")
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
