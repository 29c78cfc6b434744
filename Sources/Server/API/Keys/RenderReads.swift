// Responses to reads.

public import HTTP
import JSON
import Primitives
public import Store
public import WatchProtocol

/// The result of rendering a read. The rare cases are boxed, because otherwise every result would be as large
/// as the largest case.
public enum ReadAnswer: Sendable {
    /// A complete response.
    case answer(HTTP.Response)
    /// A response head, and a listing that produces the body in chunks.
    indirect case stream(HTTP.Response, RangeLines)
    /// A response head, and a watch that produces the body.
    indirect case watch(HTTP.Response, WatchRequest)
    /// A response head, and a lock or election watch that produces the body.
    indirect case seatWatch(HTTP.Response, SeatWatch)
    /// The response is too slow to render on the event loop. Render it again on another thread, with
    /// ``ResponseContext/isOffloaded`` set.
    case long
    /// Nothing has changed yet. Render again after a change, and with `isFinal` when the wait ends.
    case wait
}

extension NativeAPI {
    /// Renders a read. A long poll (``ReadPlan/wait``) may return ``ReadResult/wait``, unless `isFinal` is
    /// set.
    public func render(
        read plan: ReadPlan, keyspace: borrowing Keyspace, context: AnswerContext, isFinal: Bool = false
    ) -> ReadAnswer {
        if !keyspace.isHistoryComplete, plan.looksBack, !context.mayTakeLong { return .long }
        if let at = plan.at {
            return render(plan, at: at, keyspace: keyspace, context: context, isFinal: isFinal)
        }
        let mayWait = plan.wait != nil && !isFinal
        // Server-sent event streams report this error in the stream instead.
        if !plan.traits.flags.contains(.events),
            let problem = Self.otherHistory(than: plan.knownRevision, keyspace.revision, context)
        {
            return .answer(self.problem(problem, traits: plan.traits, context: context))
        }
        switch plan.target {
        case .key(let query):
            return render(
                query, keyspace: keyspace, traits: plan.traits, context: context, mayWait: mayWait)
        case .history(let query):
            return render(query, keyspace: keyspace, traits: plan.traits, context: context)
        case .transaction(let transaction):
            return .answer(
                render(transaction, keyspace: keyspace, traits: plan.traits, context: context))
        case .request(let name, let shown):
            return .answer(
                render(name, shown: shown, keyspace: keyspace, traits: plan.traits, context: context))
        case .question(let question):
            return question.answer(self, keyspace, plan.traits, context, mayWait)
        case .tasks(let query):
            return render(
                query, keyspace: keyspace, traits: plan.traits, context: context, mayWait: mayWait)
        case .jobs(let query):
            return render(
                query, keyspace: keyspace, traits: plan.traits, context: context, mayWait: mayWait)
        case .participants(let query):
            return .answer(render(query, keyspace: keyspace, traits: plan.traits, context: context))
        case .seats(let query):
            return .answer(render(query, keyspace: keyspace, traits: plan.traits, context: context))
        case .leases(let query):
            return .answer(render(query, keyspace: keyspace, traits: plan.traits, context: context))
        case .difference(let query):
            guard context.mayTakeLong else { return .long }
            return .answer(render(query, keyspace: keyspace, traits: plan.traits, context: context))
        case .compaction:
            return .answer(renderCompaction(keyspace, traits: plan.traits, context: context))
        case .range(let query):
            return render(
                query, keyspace: keyspace, traits: plan.traits, context: context, mayWait: mayWait)
        case .watch(let query):
            return render(query, keyspace: keyspace, traits: plan.traits, context: context)
        case .seatWatch(let watch):
            return render(watch, keyspace: keyspace, traits: plan.traits, context: context)
        }
    }

    private func render(
        _ query: KeyQuery, keyspace: borrowing Keyspace, traits: RequestTraits, context: AnswerContext,
        mayWait: Bool
    ) -> ReadAnswer {
        let row: Row?
        switch keyspace.row(query.key, at: query.revision) {
        case .success(let found): row = found
        case .failure(let error): return .answer(render(error, traits: traits, context: context))
        }
        if let tags = query.ifMatch, !tags.contains(row?.modRevision) {
            return .answer(render(mismatch: query.key, row, traits: traits, context: context))
        }
        let news = isNews(row, query, keyspace: keyspace)
        if !news && mayWait { return .wait }
        let revision = query.revision ?? keyspace.revision
        guard let row else {
            let problem = Problem(.keyNotFound, "there is no key '\(readable(query.key))'")
                .with("key", .bytes(query.key))
            return .answer(self.problem(problem, traits: traits, context: context))
        }
        if !news {
            var response = HTTP.Response(status: 304)
            describe(row, in: &response)
            addContext(to: &response, revision: revision, traits: traits, context: context)
            return .answer(response)
        }
        return .answer(render(row, query, revision: revision, traits: traits, context: context))
    }

    private func render(
        _ row: Row, _ query: KeyQuery, revision: Revision, traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        if query.meta {
            var response = json(revision: revision, traits: traits, context: context) { json in
                json.beginObject()
                json.bytesField("key", query.key)
                json.bytesField("value", row.value)
                if let type = row.type { json.field("content_type", type) }
                json.field("revision", row.modRevision.rawValue)
                json.field("create_revision", row.createRevision.rawValue)
                json.field("version", row.version)
                if let lease = row.lease { json.field("lease", lease) }
                json.field("size", row.valueCount)
                json.endObject()
            }
            addTag(row.modRevision, to: &response)
            return response
        }
        // Values are untrusted, so a browser must neither sniff their type nor execute them.
        var response = HTTP.Response(status: 200, body: row.value)
        response.setField("Content-Type", row.type ?? "application/octet-stream")
        response.addField("X-Content-Type-Options", "nosniff" as StaticString)
        response.addField("Content-Security-Policy", "sandbox" as StaticString)
        describe(row, in: &response)
        addContext(to: &response, revision: revision, traits: traits, context: context)
        return response
    }

    private func describe(_ row: Row, in response: inout HTTP.Response) {
        response.addField("Cache-Control", "no-store" as StaticString)
        addTag(row.modRevision, to: &response)
        response.addField("Parley-Create-Revision", String(row.createRevision.rawValue))
        response.addField("Parley-Key-Version", String(row.version))
        if let lease = row.lease { response.addField("Parley-Lease", Array(lease.utf8)) }
    }

    /// Whether the key differs from the version that the client has.
    private func isNews(_ row: Row?, _ query: KeyQuery, keyspace: borrowing Keyspace) -> Bool {
        if let tags = query.ifNoneMatch { return !tags.contains(row?.modRevision) }
        guard let after = query.after else { return true }
        if let row {
            return row.modRevision > after || (row.modRevision < after && after < keyspace.firstRevision)
        }
        // The key is absent, which is a change if it was deleted after `after`. If that history was
        // compacted, assume that it was. With `after` 0 the client has seen no version and is waiting for the
        // key to be created.
        if after == .zero { return false }
        if after < keyspace.compactRevision { return true }
        return !keyspace.history(of: query.key, after: after, limit: 1).changes.isEmpty
    }

    private func render(
        mismatch key: [UInt8], _ row: Row?, traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        let state = row.map { "is at revision \($0.modRevision)" } ?? "does not exist"
        var problem = Problem(
            .preconditionFailed, "key '\(readable(key))' \(state), which does not match If-Match"
        )
        .with("key", .bytes(key))
        if let row { problem = problem.with("current_revision", .number(row.modRevision.rawValue)) }
        return self.problem(problem, traits: traits, context: context)
    }

    func render(_ error: ReadError, traits: RequestTraits, context: AnswerContext) -> HTTP.Response {
        switch error {
        case .compacted(let compact, let current):
            problem(Self.compacted(compact, current), traits: traits, context: context)
        case .future(let current): problem(Self.future(current), traits: traits, context: context)
        }
    }

    private func render(
        _ query: HistoryQuery, keyspace: borrowing Keyspace, traits: RequestTraits, context: AnswerContext
    ) -> ReadAnswer {
        let end = query.last ?? keyspace.revision
        if let error = keyspace.readError(at: query.last) {
            return .answer(render(error, traits: traits, context: context))
        }
        let page = keyspace.history(
            of: query.key, after: query.after ?? .zero, upTo: end, limit: query.limit)
        let changes = page.changes.prefix(bytes: settings.limits.pageBytes) { $0.row.responseBytes() }
        if takesLong(changes.lazy.map(\.row), context) { return .long }
        var next: String?
        if page.more || changes.count < page.changes.count, let last = changes.last {
            next = CursorPosition(revision: query.last ?? .zero, place: .history(last.revision))
                .token(for: fnv1a(query.key))
        }
        var response = json(revision: end, traits: traits, context: context) { json in
            json.beginObject()
            json.bytesField("key", query.key)
            json.field("revision", end.rawValue)
            json.name("items")
            json.beginArray()
            for change in changes { write(change, to: &json) }
            json.endArray()
            if let next { json.field("next", next) }
            json.endObject()
        }
        if let next { response.addField("Link", query.link.next(next)) }
        return .answer(response)
    }

    private func write(_ change: Change, to json: inout JSONWriter) {
        json.beginObject()
        json.field("type", change.isDelete ? "delete" : "put")
        json.field("revision", change.revision.rawValue)
        if let time = change.time { json.field("time", time.rfc3339) }
        if !change.isDelete {
            json.field("create_revision", change.row.createRevision.rawValue)
            json.field("version", change.row.version)
            if let lease = change.row.lease { json.field("lease", lease) }
            json.bytesField("value", change.row.value)
        } else if let lease = change.row.lease {
            json.field("cause", "lease:\(lease)")
        }
        json.endObject()
    }
}
