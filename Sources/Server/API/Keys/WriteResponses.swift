// Responses to writes.

public import HTTP
import JSON
import Primitives
public import Store

extension HTTPAPI {
    /// Renders a write whose outcome is known.
    public func render(
        write plan: WritePlan, outcome: Store.Outcome, context: ResponseContext
    ) -> HTTP.Response {
        if let rendered = render(sent: outcome, plan: plan, context: context) { return rendered }
        switch outcome {
        case .put(let put):
            guard case .put(let key) = plan.responseKind else { break }
            return render(put, key: key, plan: plan, context: context)
        case .deleted(let count, let revision, let previous):
            return writeResponse(plan, revision: revision, context: context) { json in
                json.field("deleted", count)
                json.field("revision", revision.rawValue)
                if let previous { write(previous, named: "prev", to: &json) }
            }
        case .incremented(let value, let revision, let version):
            var response = writeResponse(plan, revision: revision, context: context) { json in
                json.field("value", String(value))
                json.field("revision", revision.rawValue)
                json.field("version", version)
            }
            response.setField("ETag", "\"\(revision)\"")
            return response
        case .compacted(let revision): return render(compactedTo: revision, plan: plan, context: context)
        case .transaction(let outcome, let revision):
            guard case .transaction(let transaction) = plan.responseKind else { break }
            return writeResponse(plan, revision: revision, context: context) { json in
                write(outcome, of: transaction, revision: revision, to: &json)
            }
        case .replayed(let original, let request):
            return render(replayed: original, of: request, plan: plan, context: context)
        case .coordinated(let outcome):
            guard let rendered = render(coordinated: outcome, plan: plan, context: context) else { break }
            return rendered
        case .rejected(.compacted(let compact, _)):
            // The client asked to keep the newest N revisions, and the older ones are already compacted, so
            // report success.
            if case .compactKeeping = plan.change, case .compact = plan.responseKind {
                return render(compactedTo: compact, plan: plan, context: context)
            }
            return render(rejected: outcome, plan: plan, context: context)
        case .rejected(.coordination(.lock(let rejection))):
            return problem(lockProblem(rejection, context), traits: plan.traits, context: context)
        case .rejected: return render(rejected: outcome, plan: plan, context: context)
        case .batch: break
        }
        return problem(
            .internal, detail: "the store returned an outcome that does not match the type of the request",
            traits: plan.traits,
            context: context)
    }

    private func render(
        compactedTo revision: Revision, plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response {
        writeResponse(plan, revision: context.revision, context: context) { json in
            json.field("compact_revision", revision.rawValue)
        }
    }

    private func render(
        replayed original: Store.Outcome, of request: RequestID, plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response {
        var context = context
        context.requestID = request
        var response = render(write: plan, outcome: original, context: context)
        response.addField("Idempotent-Replayed", "true" as StaticString)
        return response
    }

    /// Renders the outcome of a coordination command; nil if the outcome does not match the type of the
    /// request.
    private func render(
        coordinated outcome: CoordinationOutcome, plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response? {
        switch outcome {
        case .request(let state):
            guard case .request(let shown) = plan.responseKind else { return nil }
            return render(state, displayID: shown, plan: plan, context: context)
        case .done(let result):
            guard case .act(let form) = plan.responseKind else { return nil }
            return form.render(self, result.value, plan, context)
        case .lease(let outcome):
            guard case .lease = plan.responseKind else { return nil }
            return render(outcome, plan: plan, context: context)
        case .historyBounds(let bounds):
            guard case .compaction = plan.responseKind else { return nil }
            return render(bounds, plan: plan, context: context)
        case .lock(let outcome):
            guard case .lock(let lock) = plan.responseKind else { return nil }
            return render(outcome, of: lock, plan: plan, context: context)
        case .task(let outcome):
            guard case .task(let form) = plan.responseKind else { return nil }
            return render(outcome, of: form, plan: plan, context: context)
        case .job(let outcome): return render(outcome, plan: plan, context: context)
        case .participant(let outcome): return render(outcome, plan: plan, context: context)
        case .announced(let index):
            guard case .announcement = plan.responseKind else { return nil }
            return writeResponse(plan, revision: context.revision, context: context) { json in
                json.field("id", context.requestID?.description)
                json.field("abstraction", "atomic")
                json.field("index", index.rawValue)
            }
        case .timers, .abandoned, .agreedLevel: return nil
        }
    }

    private func render(
        _ put: PutOutcome, key: [UInt8], plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response {
        let status = put.status
        var response: HTTP.Response
        if plan.traits.flags.isEmpty, let body = put.plainBody(key: key) {
            response = HTTP.Response(status: status, contentType: "application/json", body: body)
            response.addField("Cache-Control", "no-store" as StaticString)
            addStandardHeaders(to: &response, revision: put.revision, traits: plan.traits, context: context)
            if let requestID = context.requestID {
                response.addField("Parley-Request-Id", requestID.description)
            }
        } else {
            response = writeResponse(plan, status: status, revision: put.revision, context: context) { json in
                json.bytesField("key", key)
                json.field("revision", put.revision.rawValue)
                json.field("create_revision", put.createRevision.rawValue)
                json.field("version", put.version)
                if let lease = put.lease { json.field("lease", lease) }
                if let previous = put.previous { write(previous, named: "prev", to: &json) }
            }
        }
        addETag(put.revision, to: &response)
        if put.created {
            var location: [UInt8] = Array("/kv/".utf8)
            PercentEncoding.encode(key, keepingSlashes: true, into: &location)
            response.addField("Location", location)
        }
        return response
    }

    private func render(rejected outcome: Outcome, plan: WritePlan, context: ResponseContext) -> HTTP.Response
    {
        guard case .rejected(let rejection) = outcome else {
            preconditionFailure("not a rejection: \(outcome)")
        }
        return problem(self.problem(rejection, plan: plan), traits: plan.traits, context: context)
    }

    private func problem(_ rejection: Rejection, plan: WritePlan) -> Problem {
        let key = plan.key
        let shown = readable(key ?? [])
        switch rejection {
        case .preconditionFailed(let current):
            if case .operation(let operation) = plan.change, let condition = operation.settingCondition {
                return Problem(failed: condition)
            }
            if case .operation(let operation) = plan.change, operation.action is AccessTransaction {
                return Problem(.preconditionFailed, "a setting does not meet its condition: read them again")
            }
            let state = current.map { "is at revision \($0)" } ?? "does not exist"
            var problem = Problem(.preconditionFailed, "key '\(shown)' \(state)\(plan.conditionText)")
            if let key { problem = problem.with("key", .bytes(key)) }
            if let current { problem = problem.with("current_revision", .number(current.rawValue)) }
            return problem
        case .keyNotFound:
            let problem = Problem(.keyNotFound, "there is no key '\(shown)'")
            return key.map { problem.with("key", .bytes($0)) } ?? problem
        case .notAnInteger: return .invalid("value", "is not a decimal 64-bit integer")
        case .overflow: return .invalid("value", "would overflow a 64-bit integer")
        case .compacted(let compact, let current): return Self.compacted(compact, current)
        case .futureRevision(let current): return Self.future(current)
        case .transaction(let reason):
            guard case .transaction(let transaction) = plan.responseKind else {
                return Problem(
                    .internal, "the store returned an outcome that does not match the type of the request")
            }
            return Self.problem(reason, of: transaction)
        case .coordination(let rejection):
            var problem: Problem = Self.problem(rejection)
            if case .leaseNotFound = rejection, settings.pathPrefix?.contains(".") == true {
                problem.detail += " in this shard; a lease can hold only the keys and locks of its own shard"
            }
            return problem
        case .fenceStale(let fence, let current): return Self.problem(fence, current: current)
        case .cancelled: return Self.cancelled
        case .keyReused: return Self.keyReused
        case .malformedCommand:
            return Problem(
                .internal, "the command could not be decoded when it was applied; nothing was changed")
        }
    }

    static var cancelled: Problem {
        Problem(.requestCancelled, "the request was cancelled before it was applied")
    }

    static var keyReused: Problem {
        Problem(
            .idempotencyKeyReused, "the idempotency key was already used for a different request")
    }

    /// Returns a 307 redirect to the same target on the leader, or 503 `no_leader`. A follower sends this to
    /// clients that prefer redirects to forwarding.
    public func redirect(
        target: [UInt8], traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        guard let leader = context.leader else {
            return problem(.noLeader, traits: traits, context: context)
        }
        var response = json(status: 307, revision: context.revision, traits: traits, context: context) {
            json in
            json.beginObject()
            json.field("leader", leader.name)
            json.field("leader_url", leader.url)
            json.endObject()
        }
        response.setField("Location", Array(leader.url.utf8) + target)
        return response
    }

    func explain(_ context: ResponseContext, to json: inout JSONWriter) {
        json.name("explain")
        json.beginObject()
        if let leader = context.leader { json.field("leader", leader.name) }
        json.field("term", context.term.rawValue)
        json.name("acknowledged_by")
        json.beginArray()
        for name in context.explanation?.acknowledgedBy ?? [] { json.string(name) }
        json.endArray()
        json.endObject()
    }
}

extension WritePlan {
    /// A revision that no key can have. It stands in for an entity tag that cannot match.
    static let noRevision = Revision(.max)

    /// The part of a 412 error message that says what the precondition expected. It is appended to a
    /// description of the key's actual state.
    var conditionText: String {
        guard let condition, case .operation(let operation) = change else { return "" }
        let expected: Precondition?
        switch operation.withoutContentTypes {
        case .put(_, _, let guarded, _), .delete(_, let guarded, _, _), .leasedPut(_, _, let guarded, _, _):
            expected = guarded
        case .deleteRange, .increment, .batch, .compact, .transaction, .coordinate, .fenced, .typed:
            expected = nil
        }
        switch expected {
        case .revision(Self.noRevision): return ", \(condition.rawValue) named no revision"
        case .revision(let revision): return ", \(condition.rawValue) expected \(revision)"
        case .exists: return ", \(condition.rawValue) expected it to exist"
        case .absent: return ", \(condition.rawValue) expected it not to exist"
        case nil: return ""
        }
    }

    /// The key of a single-key write.
    var key: [UInt8]? {
        guard case .operation(let operation) = change else { return nil }
        switch operation.withoutContentTypes {
        case .put(let key, _, _, _), .delete(let key, _, _, _), .increment(let key, _),
            .leasedPut(let key, _, _, _, _):
            return key
        case .deleteRange, .batch, .compact, .transaction, .coordinate, .fenced, .typed: return nil
        }
    }
}
