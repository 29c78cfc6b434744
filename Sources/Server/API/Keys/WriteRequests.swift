// Parsing of key writes.

import HTTP
import Primitives
import Store

extension HTTPAPI {
    func planPut(_ requestContext: RequestContext) throws(Problem) -> Plan {
        let key = try checked(key: requestContext.capture)
        let request = requestContext.http
        if request.body.isEmpty, request.field("content-length") == nil,
            request.field("transfer-encoding") == nil
        {
            throw Problem(.lengthRequired, "PUT needs a body; use -d '' to store an empty value")
        }
        guard request.body.count <= settings.limits.valueBytes else {
            throw Problem(
                .contentTooLarge,
                """
                a value must be at most \(settings.limits.valueBytes) bytes; this one has \
                \(request.body.count)
                """
            )
        }
        let (condition, source) = try condition(requestContext)
        let returnPrevious = try requestContext.parameters.flag(.prev)
        var operation: Store.Operation
        if let lease = try leaseChoice(requestContext.parameters) {
            try Self.check(leased: key)
            operation = .leasedPut(
                key: key, value: request.body, guard: condition, returnPrevious: returnPrevious, lease: lease)
        } else {
            operation = .put(
                key: key, value: request.body, guard: condition, returnPrevious: returnPrevious)
        }
        if let type = try contentType(request) { operation = .typed(type, operation) }
        return .write(try write(.operation(operation), .put(key: key), requestContext, condition: source))
    }

    /// Returns the content type to store with a value. Ignores `application/x-www-form-urlencoded`, which
    /// curl sends by default.
    private func contentType(_ request: HTTP.Request) throws(Problem) -> String? {
        guard let field = request.field("content-type"), !field.isEmpty else { return nil }
        let type = String(decoding: field, as: UTF8.self)
        guard type.lowercased() != "application/x-www-form-urlencoded" else { return nil }
        guard field.count <= Store.Limits.contentTypeBytes, field.allSatisfy({ 32...126 ~= $0 }) else {
            throw Problem(
                .badRequest, "Content-Type must be at most \(Store.Limits.contentTypeBytes) bytes of ASCII")
        }
        return type
    }

    func planDelete(_ request: RequestContext) throws(Problem) -> Plan {
        let key = try checked(key: request.capture)
        let (condition, source) = try condition(request)
        if condition == .absent { throw Problem(.badRequest, "DELETE does not support If-None-Match") }
        let operation = Operation.delete(
            key: key, guard: condition, returnPrevious: try request.parameters.flag(.prev),
            mustExist: try request.parameters.flag(.mustExist))
        return .write(try write(.operation(operation), .delete(key: key), request, condition: source))
    }

    func planIncrement(_ request: RequestContext) throws(Problem) -> Plan {
        let key = try checked(key: request.capture)
        guard let op = request.parameters[.op] else {
            throw Problem(.badRequest, "POST on a key needs op=incr; to store a value use PUT")
        }
        guard op.elementsEqual("incr".utf8) else {
            throw request.parameters.invalid(.op, op, "must be incr")
        }
        var amount: Int64 = 1
        if let by = request.parameters[.by] {
            guard let number = signedDecimal(by) else {
                throw request.parameters.invalid(.by, by, "must be a 64-bit integer such as 1 or -1")
            }
            amount = number
        }
        return .write(try write(.operation(.increment(key: key, by: amount)), .increment, request))
    }

    func planDeleteRange(_ request: RequestContext) throws(Problem) -> Plan {
        let all = try request.parameters.flag(.all)
        let range = try range(request.parameters).range
        if range == .all && !all {
            throw Problem(
                .badRequest, "deleting every key needs all=true; otherwise give prefix, or start and end")
        }
        if all && range != .all {
            throw Problem(
                .badRequest, "all=true deletes every key and cannot be combined with prefix, start or end")
        }
        return .write(try write(.operation(.deleteRange(range)), .deleteRange, request))
    }

    func write(
        _ change: WritePlan.Change, _ form: WritePlan.ResponseKind, _ request: RequestContext,
        condition: WritePlan.Condition? = nil, idempotencyKey: IdempotencyKey? = nil
    ) throws(Problem) -> WritePlan {
        let key = try fingerprintedIdempotencyKey(request)
        return WritePlan(
            change: request.settingKind == nil ? change : try request.addingCondition(to: change),
            timeout: try timeout(request.parameters),
            routing: try routing(request.parameters),
            traits: request.traits, target: request.target, responseKind: form, condition: condition,
            hold: nil,
            idempotencyKey: idempotencyKey ?? key, fences: try fences(request),
            setting: request.http.method == .delete ? nil : request.setting)
    }

    /// Returns the write's precondition and the header or parameter that set it. A request with two
    /// preconditions is rejected, because ignoring one would weaken the check that the client intended.
    private func condition(_ requestContext: RequestContext) throws(Problem) -> (
        condition: Precondition?, source: WritePlan.Condition?
    ) {
        let request = requestContext.http
        let parameters = requestContext.parameters
        let match = try EntityTags.read("if-match", of: request)
        let noneMatch = try EntityTags.read("if-none-match", of: request)
        let revision = try parameters.revision(.ifRevision)
        let absent = try parameters.flag(.ifAbsent)
        let count =
            (match == nil ? 0 : 1) + (noneMatch == nil ? 0 : 1) + (revision == nil ? 0 : 1) + (absent ? 1 : 0)
        if count == 0 { return (nil, nil) }
        guard count == 1 else {
            throw Problem(
                .badRequest, "only one of If-Match, If-None-Match, if_rev and if_absent may be given")
        }
        if let revision { return (.revision(revision), .ifRevision) }
        if absent { return (.absent, .ifAbsent) }
        switch match {
        case .any: return (.exists, .ifMatch)
        case .revisions(let revisions):
            guard revisions.count <= 1 else {
                throw Problem(.badRequest, "If-Match on a write must be one revision, not a list")
            }
            // If the entity tag cannot match any key, as with a weak tag (RFC 9110, 13.1.1), require an
            // impossible revision so that the precondition fails.
            return (.revision(revisions.first ?? WritePlan.noRevision), .ifMatch)
        case nil: break
        }
        guard noneMatch == .any else {
            throw Problem(
                .badRequest, "If-None-Match on a write must be *, which creates but never overwrites")
        }
        return (.absent, .ifNoneMatch)
    }

    /// Returns the range that `prefix`, or `start` and `end`, specify; all keys if none is set.
    func range(_ parameters: Parameters) throws(Problem) -> (range: KeyRange, prefixCount: Int) {
        try parameters.reject(.start, .end, with: .prefix)
        for name in [Parameter.prefix, .start, .end] {
            guard let value = parameters[name], value.count > settings.limits.keyBytes else { continue }
            throw Problem(.badKey, "\(name.rawValue) must be at most \(settings.limits.keyBytes) bytes")
        }
        if let prefix = parameters[.prefix] { return (.prefix(prefix), prefix.count) }
        let range = KeyRange(start: parameters[.start] ?? [], end: parameters[.end])
        if range.isEmpty { throw Problem(.badRequest, "start must sort before end") }
        return (range, 0)
    }
}
