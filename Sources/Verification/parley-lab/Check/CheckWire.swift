// Converts history operations to HTTP requests, and responses to outcomes. A mistake here could report a
// false violation, so anything uncertain becomes an unknown outcome, which cannot cause one.
//
//   result                                                        outcome
//   2xx, or a 404, 412 or 422 decided by the store                ok
//   a problem response with applied "no"                          failed: definitely not applied
//   the request never reached the node                            failed
//   no response, any other problem, or an invalid response        unknown

import JSON
import Linearizability
import ParleyClient
import Primitives

extension HistoryOperation.Action {
    /// Returns the HTTP request, with `timeout` as the server-side timeout.
    func call(timeout: Instant.TimeAmount) -> ParleyRequest {
        var call = bareCall
        call.query.append(("timeout", "\(max(1, timeout.milliseconds))ms"))
        return call
    }

    private var bareCall: ParleyRequest {
        switch self {
        case .get(let key, let freshness):
            return ParleyRequest("GET", ParleyRequest.keyPath(key), query: freshness.query)
        case .list(.prefix(let prefix), let freshness):
            let query = [("prefix", String(decoding: prefix, as: UTF8.self)), ("limit", "10000")]
            return ParleyRequest("GET", "/kv", query: query + freshness.query)
        case .put(let key, let value, let condition):
            let fields = [("Content-Type", "application/octet-stream")] + (condition?.fields ?? [])
            return ParleyRequest("PUT", ParleyRequest.keyPath(key), headers: fields, body: value)
        case .delete(let key, let condition, let mustExist):
            return ParleyRequest(
                "DELETE", ParleyRequest.keyPath(key), query: mustExist ? [("must_exist", "true")] : [],
                headers: condition?.fields ?? [])
        case .increment(let key, let by):
            return ParleyRequest(
                "POST", ParleyRequest.keyPath(key), query: [("op", "incr"), ("by", "\(by)")])
        case .list, .deleteRange, .batch, .transaction:
            preconditionFailure("check clients do not send this operation: \(self)")
        }
    }
}

extension HistoryOperation.Consistency {
    fileprivate var query: [(name: String, value: String?)] {
        switch self {
        case .linearizable: []
        case .stale: [("consistency", "stale")]
        case .at(let revision): [("rev", "\(revision)")]
        }
    }
}

extension HistoryOperation.Condition {
    fileprivate var fields: [(name: String, value: String)] {
        switch self {
        case .revision(let revision): [("If-Match", "\"\(revision)\"")]
        case .exists: [("If-Match", "*")]
        case .absent: [("If-None-Match", "*")]
        case .value: preconditionFailure("the store has no conditions on values")
        }
    }
}

// MARK: - Outcomes

/// The outcome of a request.
struct CheckOutcome {
    var outcome: HistoryOperation.Outcome
    /// For a rejected or unknown outcome, a short cause by which operations are grouped.
    var cause = ""

    /// Classifies the result of a request.
    static func classify(_ attempt: TransportResult, _ action: HistoryOperation.Action) -> CheckOutcome {
        switch attempt {
        case .failed(let reason, let mayHaveArrived):
            return CheckOutcome(
                isSettled: !mayHaveArrived, reason,
                cause: mayHaveArrived ? "no answer" : "not reached")
        case .answered(let response):
            if let decided = response.outcome(of: action) { return CheckOutcome(outcome: decided) }
            if response.status < 300 {
                return CheckOutcome(
                    isSettled: false, "status \(response.status) with an invalid response",
                    cause: "nonsense")
            }
            let problem = Problem(response)
            let name = problem.code.isEmpty ? "status \(response.status)" : problem.code
            return CheckOutcome(
                isSettled: problem.applied == "no", name, cause: name)
        }
    }

    private init(outcome: HistoryOperation.Outcome) { self.outcome = outcome }

    private init(isSettled: Bool, _ reason: String, cause: String) {
        let reason = String(reason.prefix(120))
        outcome = isSettled ? .failed(reason) : .unknown(reason)
        self.cause = cause
    }
}

extension ParleyClient.ParleyResponse {
    /// Returns the store's result, or nil if the response did not come from the store or is invalid.
    fileprivate func outcome(of action: HistoryOperation.Action) -> HistoryOperation.Outcome? {
        switch status {
        case 200, 201: return success(of: action)
        case 404, 412, 422: return rejection(of: action)
        default: return nil
        }
    }

    /// Returns the revision at which a read was served.
    private func revisionRead(by action: HistoryOperation.Action) -> Revision? {
        if case .get(_, .at(let revision)) = action { return revision }
        return integerHeader("parley-revision").map { Revision($0) }
    }

    private func success(of action: HistoryOperation.Action) -> HistoryOperation.Outcome? {
        if case .get = action { return value(at: revisionRead(by: action)) }
        guard let json = try? json() else { return nil }
        let revision = json.number("revision").map { Revision($0) }
        guard let revision else { return nil }
        switch action {
        case .get: return nil
        case .list: return items(json, at: revision)
        case .put:
            guard let created = json.number("create_revision"), let version = json.number("version") else {
                return nil
            }
            return .ok(
                .written(revision: revision, createRevision: Revision(created), version: version))
        case .delete:
            switch json.number("deleted") {
            case 0: return .ok(.deleted(0), at: revision)
            case 1: return .ok(.deleted(1, revision: revision))
            default: return nil
            }
        case .increment:
            guard let sum = json.text("value").flatMap({ Int64($0) }), let version = json.number("version")
            else { return nil }
            return .ok(.incremented(sum, revision: revision, version: version))
        case .deleteRange, .batch, .transaction: return nil
        }
    }

    private func value(at storeRevision: Revision?) -> HistoryOperation.Outcome? {
        guard let storeRevision, let revision = integerHeader("etag"),
            let created = integerHeader("parley-create-revision"),
            let version = integerHeader("parley-key-version")
        else { return nil }
        let seen = HistoryOperation.ObservedValue(
            value: body, revision: Revision(revision), createRevision: Revision(created), version: version)
        return .ok(.found(seen), at: storeRevision)
    }

    private func items(_ json: JSONValue, at revision: Revision) -> HistoryOperation.Outcome? {
        guard let rows = json.items("items"), json["next"] == nil else { return nil }
        var items: [HistoryOperation.Item] = []
        for row in rows {
            guard let key = row.bytes("key"), let value = row.bytes("value"),
                let written = row.number("revision"), let created = row.number("create_revision"),
                let version = row.number("version")
            else { return nil }
            let seen = HistoryOperation.ObservedValue(
                value: value, revision: Revision(written), createRevision: Revision(created),
                version: version)
            items.append(HistoryOperation.Item(key: key, seen))
        }
        return .ok(.items(items), at: revision)
    }

    private func rejection(of action: HistoryOperation.Action) -> HistoryOperation.Outcome? {
        let problem = Problem(self)
        switch (action, problem.code) {
        case (.get, "key_not_found"): return revisionRead(by: action).map { .ok(.absent, at: $0) }
        case (.delete(_, _, mustExist: true), "key_not_found"): return .ok(.rejected(.notFound))
        case (.put(_, _, _?), "precondition_failed"), (.delete(_, _?, _), "precondition_failed"):
            let current = (try? json())?.number("current_revision").map { Revision($0) }
            return .ok(.rejected(.condition(current.map { .revision($0) } ?? .absent)))
        // The check's counters never come near overflow, so `invalid` can only mean that the value is not an
        // integer.
        case (.increment, "invalid"): return .ok(.rejected(.notAnInteger))
        default: return nil
        }
    }
}
