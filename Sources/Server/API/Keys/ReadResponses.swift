// Responses to reads.

public import HTTP
import JSON
import Primitives
public import Store
public import Watches

/// The result of rendering a read. The rare cases are boxed, because otherwise every result would be as large
/// as the largest case.
public enum ReadResult: Sendable {
    /// A complete response.
    case response(HTTP.Response)
    /// A response with status 200 and a body of about `bytes`, which any thread can render.
    case pending(bytes: Int, render: @Sendable () -> HTTP.Response)
    /// A response with status 200 and a body of about `bytes`, for which memory must be reserved first.
    case large(bytes: Int, render: @Sendable () -> HTTP.Response)
    /// A response head, and a listing that produces the body in chunks.
    indirect case stream(HTTP.Response, RangeLines)
    /// A response head, and a watch that produces the body.
    indirect case watch(HTTP.Response, WatchRequest)
    /// A response head, and a lock or election watch that produces the body.
    indirect case lockWatch(HTTP.Response, LockWatch)
    /// A response head, and the state of a service that is the body or is streamed.
    indirect case service(HTTP.Response, ServiceRead)
    /// A response head, and a stream of a topic's messages that produces the body.
    indirect case topic(HTTP.Response, TopicStream)
    /// The response is too slow to render on the event loop. Render it again on another thread, with
    /// ``ResponseContext/isOffloaded`` set.
    case offload
    /// The long poll's data has not changed yet. Render again after a change, or with `isFinal` set when the
    /// wait times out.
    case wait
}

extension HTTPAPI {
    /// Renders a read. A long poll (``ReadPlan/wait``) may return ``ReadResult/wait``, unless `isFinal` is
    /// set.
    public func render(
        read plan: ReadPlan, keyspace: Keyspace, context: ResponseContext, isFinal: Bool = false
    ) -> ReadResult {
        if !keyspace.isHistoryComplete, plan.needsHistory, !context.isOffloaded { return .offload }
        if let at = plan.at {
            return render(plan, at: at, keyspace: keyspace, context: context, isFinal: isFinal)
        }
        let canWait = plan.wait != nil && !isFinal
        if case .watch(let query) = plan.target,
            let result = rejection(of: query.position, in: keyspace, traits: plan.traits, context: context)
        {
            return result
        }
        // If the client has seen a revision that this cluster never reached, the cluster was restored or
        // recreated, so reject the read.
        if let problem = Self.otherHistory(than: plan.knownRevision, keyspace.revision, context) {
            return .response(self.problem(problem, traits: plan.traits, context: context))
        }
        switch plan.target {
        case .key(let query):
            return render(
                query, keyspace: keyspace, traits: plan.traits, context: context, canWait: canWait)
        case .history(let query):
            return render(query, keyspace: keyspace, traits: plan.traits, context: context)
        case .transaction(let transaction):
            let limit: Int = settings.limits.maxInlineKeys
            guard context.isOffloaded || keyspace.countKeys(transaction, upTo: limit) <= limit else {
                return .offload
            }
            return render(transaction, keyspace: keyspace, traits: plan.traits, context: context)
        case .request(let name, let shown):
            return .response(
                render(name, displayID: shown, keyspace: keyspace, traits: plan.traits, context: context))
        case .query(let readQuery):
            return readQuery.render(self, keyspace, plan.traits, context, canWait)
        case .difference(let query):
            guard context.isOffloaded else { return .offload }
            return .response(render(query, keyspace: keyspace, traits: plan.traits, context: context))
        case .compaction:
            return .response(renderCompaction(keyspace, traits: plan.traits, context: context))
        case .range(let query):
            return render(
                query, keyspace: keyspace, traits: plan.traits, context: context, canWait: canWait)
        case .watch(let query):
            return render(query, keyspace: keyspace, traits: plan.traits, context: context)
        case .lockWatch(let watch):
            return render(watch, keyspace: keyspace, traits: plan.traits, context: context)
        }
    }

    private func render(
        _ query: KeyQuery, keyspace: Keyspace, traits: RequestTraits, context: ResponseContext,
        canWait: Bool
    ) -> ReadResult {
        let row: Row?
        switch keyspace.row(query.key, at: query.revision) {
        case .success(let found): row = found
        case .failure(let error): return .response(render(error, traits: traits, context: context))
        }
        if let tags = query.ifMatch, !tags.contains(row?.modRevision) {
            return .response(render(mismatch: query.key, row, traits: traits, context: context))
        }
        let isModified = hasChanged(row, query, keyspace: keyspace)
        if !isModified && canWait { return .wait }
        let revision = query.revision ?? keyspace.revision
        guard let row else { return .response(render(missing: query.key, traits: traits, context: context)) }
        if !isModified {
            var response = HTTP.Response(status: 304)
            addKeyHeaders(row, in: &response)
            addStandardHeaders(to: &response, revision: revision, traits: traits, context: context)
            return .response(response)
        }
        if context.defersRendering {
            return .pending(bytes: query.meta ? row.responseBytes() : row.valueCount) {
                render(row, query, revision: revision, traits: traits, context: context)
            }
        }
        return .response(render(row, query, revision: revision, traits: traits, context: context))
    }

    func render(
        _ row: some KeyVersion, _ query: KeyQuery, revision: Revision, traits: RequestTraits,
        context: ResponseContext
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
            addETag(row.modRevision, to: &response)
            return response
        }
        // Values are untrusted, so a browser must neither sniff their type nor execute them.
        var response = HTTP.Response(status: 200, body: row.value)
        let type: String? = row.type
        if let type { response.addField("Content-Type", type) }
        response.addFields {
            if type == nil { $0.add("Content-Type", "application/octet-stream") }
            $0.add("X-Content-Type-Options", "nosniff")
            $0.add("Content-Security-Policy", "sandbox")
        }
        addKeyHeaders(row, in: &response)
        addStandardHeaders(to: &response, revision: revision, traits: traits, context: context)
        return response
    }

    private func addKeyHeaders(_ row: some KeyVersion, in response: inout HTTP.Response) {
        response.addFields {
            $0.add("Cache-Control", "no-store")
            $0.add("ETag", row.modRevision.rawValue, isQuoted: true)
            $0.add("Parley-Create-Revision", row.createRevision.rawValue)
            $0.add("Parley-Key-Version", row.version)
        }
        if let lease = row.lease { response.addField("Parley-Lease", Array(lease.utf8)) }
    }

    /// Whether the key differs from the version that the client has.
    private func hasChanged(_ row: Row?, _ query: KeyQuery, keyspace: Keyspace) -> Bool {
        if let tags = query.ifNoneMatch { return !tags.contains(row?.modRevision) }
        guard let after = query.after else { return true }
        if let row {
            return row.modRevision > after || (row.modRevision < after && after < keyspace.firstRevision)
        }
        // The key is absent. That is a change if the key was deleted after revision `after`, which is assumed
        // if those revisions were compacted. `after` 0 means that the client is waiting for the key to be
        // created.
        if after == .zero { return false }
        if after < keyspace.compactRevision { return true }
        return !keyspace.history(of: query.key, after: after, limit: 1).changes.isEmpty
    }

    private func render(
        mismatch key: [UInt8], _ row: Row?, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        let state = row.map { "is at revision \($0.modRevision)" } ?? "does not exist"
        var problem = Problem(
            .preconditionFailed, "key '\(readable(key))' \(state), which does not match If-Match"
        )
        .with("key", .bytes(key))
        if let row { problem = problem.with("current_revision", .number(row.modRevision.rawValue)) }
        return self.problem(problem, traits: traits, context: context)
    }

    func render(_ error: ReadError, traits: RequestTraits, context: ResponseContext) -> HTTP.Response {
        switch error {
        case .compacted(let compact, let current):
            problem(Self.compacted(compact, current), traits: traits, context: context)
        case .future(let current): problem(Self.future(current), traits: traits, context: context)
        }
    }

    private func render(
        _ query: HistoryQuery, keyspace: Keyspace, traits: RequestTraits, context: ResponseContext
    ) -> ReadResult {
        let end = query.last ?? keyspace.revision
        if let error = keyspace.readError(at: query.last) {
            return .response(render(error, traits: traits, context: context))
        }
        let page = keyspace.history(
            of: query.key, after: query.after ?? .zero, upTo: end, limit: query.limit)
        let changes = page.changes.page(bytes: min(settings.limits.pageBytes, context.reservedBytes)) {
            $0.row.responseBytes(countsEscapes: $1)
        }
        if shouldOffload(changes.lazy.map(\.row), context) { return .offload }
        var next: String?
        if page.more || changes.count < page.changes.count, let last = changes.last {
            next = CursorPosition(revision: query.last ?? .zero, anchor: .history(last.revision))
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
        return .response(response)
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
