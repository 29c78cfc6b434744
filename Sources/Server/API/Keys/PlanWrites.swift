// Parsing of key writes.

import HTTP
import Primitives
import Store

extension NativeAPI {
    func planPut(_ asked: Asked) throws(Problem) -> Plan {
        let key = try checked(key: asked.capture)
        let request = asked.request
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
        let (condition, source) = try condition(asked)
        let returnPrevious = try asked.parameters.flag(.prev)
        var operation: Store.Operation
        if let lease = try leaseChoice(asked.parameters) {
            try Self.check(leased: key)
            operation = .leasedPut(
                key: key, value: request.body, guard: condition, returnPrevious: returnPrevious, lease: lease)
        } else {
            operation = .put(
                key: key, value: request.body, guard: condition, returnPrevious: returnPrevious)
        }
        if let type = try contentType(request) { operation = .typed(type, operation) }
        return .write(try write(.operation(operation), .put(key: key), asked, condition: source))
    }

    /// Returns the content type to store with a value. The form type that curl sends by default is ignored.
    private func contentType(_ request: HTTP.Request) throws(Problem) -> String? {
        guard let field = request.field("content-type"), !field.isEmpty else { return nil }
        let type = String(decoding: field, as: UTF8.self)
        guard type.lowercased() != "application/x-www-form-urlencoded" else { return nil }
        guard field.count <= Store.Limits.typeBytes, field.allSatisfy({ 32...126 ~= $0 }) else {
            throw Problem(
                .badRequest, "Content-Type must be at most \(Store.Limits.typeBytes) bytes of ASCII")
        }
        return type
    }

    func planDelete(_ asked: Asked) throws(Problem) -> Plan {
        let key = try checked(key: asked.capture)
        let (condition, source) = try condition(asked)
        if condition == .absent { throw Problem(.badRequest, "DELETE does not support If-None-Match") }
        let operation = Operation.delete(
            key: key, guard: condition, returnPrevious: try asked.parameters.flag(.prev),
            mustExist: try asked.parameters.flag(.mustExist))
        return .write(try write(.operation(operation), .delete(key: key), asked, condition: source))
    }

    func planIncrement(_ asked: Asked) throws(Problem) -> Plan {
        let key = try checked(key: asked.capture)
        guard let op = asked.parameters[.op] else {
            throw Problem(.badRequest, "POST on a key needs op=incr; to store a value use PUT")
        }
        guard op.elementsEqual("incr".utf8) else {
            throw asked.parameters.bad(.op, op, "must be incr")
        }
        var amount: Int64 = 1
        if let by = asked.parameters[.by] {
            guard let number = signedDecimal(by) else {
                throw asked.parameters.bad(.by, by, "must be a 64-bit integer such as 1 or -1")
            }
            amount = number
        }
        return .write(try write(.operation(.increment(key: key, by: amount)), .increment, asked))
    }

    func planDeleteRange(_ asked: Asked) throws(Problem) -> Plan {
        let all = try asked.parameters.flag(.all)
        let range = try range(asked.parameters).range
        if range == .all && !all {
            throw Problem(
                .badRequest, "deleting every key needs all=true; otherwise give prefix, or start and end")
        }
        if all && range != .all {
            throw Problem(
                .badRequest, "all=true deletes every key and cannot be combined with prefix, start or end")
        }
        return .write(try write(.operation(.deleteRange(range)), .deleteRange, asked))
    }

    func planCompact(_ asked: Asked) throws(Problem) -> Plan {
        try asked.parameters.refuse(.keep, with: .revision)
        if let revision = try asked.parameters.revision(.revision) {
            return .write(try write(.operation(.compact(revision)), .compact, asked))
        }
        guard let keep = try asked.parameters.number(.keep, in: 0...(.max)) else {
            throw Problem(
                .badRequest,
                """
                compact needs revision= (the oldest revision to keep) or keep= (the number of revisions to \
                keep)
                """
            )
        }
        return .write(try write(.compactKeeping(keep), .compact, asked))
    }

    func write(
        _ change: WritePlan.Change, _ form: WritePlan.Form, _ asked: Asked,
        condition: WritePlan.Condition? = nil, once: OnceKey? = nil
    ) throws(Problem) -> WritePlan {
        let key = try onceKey(asked)
        return WritePlan(
            change: change, timeout: try timeout(asked.parameters), routing: try routing(asked.parameters),
            traits: asked.traits, target: asked.target, form: form, condition: condition, hold: nil,
            once: once ?? key, fences: try fences(asked))
    }

    /// Returns the write's guard and the header or parameter that set it. Two conditions are rejected,
    /// because ignoring one would weaken the check that the client intended.
    private func condition(_ asked: Asked) throws(Problem) -> (
        condition: Guard?, source: WritePlan.Condition?
    ) {
        let request = asked.request
        let parameters = asked.parameters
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
            // A tag that no key can have, such as a weak one, matches nothing (RFC 9110, 13.1.1).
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
        try parameters.refuse(.start, .end, with: .prefix)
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
