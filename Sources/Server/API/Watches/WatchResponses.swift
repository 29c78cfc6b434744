// Responses to watches: the stream head, and the errors that end a stream.

import HTTP
import JSON
public import Primitives
import Store
public import Watches

extension HTTPAPI {
    func render(
        _ query: WatchQuery, keyspace: Keyspace, traits: RequestTraits, context: ResponseContext
    ) -> ReadResult {
        let request = query.request
        var head = streamHead(
            request.filter.format, revision: keyspace.revision, traits: traits, context: context)
        if let history = keyspace.historyID { head.addField("Parley-History", history.description) }
        if case .from(let revision) = request.start, revision <= keyspace.compactRevision {
            let problem: Problem = Self.compactedWatch(keyspace.compactRevision, keyspace.revision)
            return .response(self.problem(problem, traits: traits, context: context))
        }
        // If the start revision is in the future, tell the client immediately, so that it can notice that the
        // cluster was restored or recreated.
        if request.filter.format == .lines, case .from(let revision) = request.start,
            revision > keyspace.revision.next
        {
            head.body += watchLine("", .lines) { json in
                json.field("waiting_for", revision)
                json.field("current_revision", keyspace.revision)
            }
        }
        return traits.flags.contains(.isHead) ? .response(head) : .watch(head, request)
    }

    /// Renders the error that ends a watch stream because the changes that it needs next were compacted.
    public func compactedLine(
        _ compact: Revision, _ current: Revision, _ format: WatchFormat, context: ResponseContext
    ) -> [UInt8] {
        line(Self.compactedWatch(compact, current), format, context: context)
    }

    /// Renders the last item of a stream whose client reads too slowly.
    public func slowConsumerLine(_ format: WatchFormat, context: ResponseContext) -> [UInt8] {
        line(Problem(.slowConsumer), format, context: context)
    }

    private static func compactedWatch(_ compact: Revision, _ current: Revision) -> Problem {
        compacted(compact, current).with("first_revision", .number(compact.rawValue + 1))
    }
}
