// Answers to watches: the head of a stream, and the errors that end one.

import HTTP
import JSON
public import Primitives
import Store
public import WatchProtocol

extension NativeAPI {
    func render(
        _ query: WatchQuery, keyspace: borrowing Keyspace, traits: RequestTraits, context: AnswerContext
    ) -> ReadAnswer {
        var request = query.request
        var head = streamHead(
            request.filter.format, revision: keyspace.revision, traits: traits, context: context)
        if let problem = gap(in: query, keyspace, context) {
            guard traits.flags.contains(.events) else {
                return .answer(self.problem(problem, traits: traits, context: context))
            }
            // A browser would ask for the same again and again. It is told, and goes on from here.
            head.body += Array("id: \(keyspace.revision)\n".utf8) + line(problem, .events, context: context)
            request.start = .from(keyspace.revision.next)
        }
        // Said at once: who did not mean to wait sees that the cluster has another history.
        if request.filter.format == .lines, case .from(let revision) = request.start,
            revision > keyspace.revision.next
        {
            head.body += watchLine("", .lines) { json in
                json.field("waiting_for", revision)
                json.field("current_revision", keyspace.revision)
            }
        }
        return traits.flags.contains(.isHead) ? .answer(head) : .watch(head, request)
    }

    /// Why changes from there on can't be told.
    private func gap(
        in query: WatchQuery, _ keyspace: borrowing Keyspace, _ context: AnswerContext
    ) -> Problem? {
        if case .from(let revision) = query.request.start, revision <= keyspace.compactRevision {
            return Self.compactedWatch(keyspace.compactRevision, keyspace.revision)
        }
        return query.seen.flatMap { Self.otherHistory(than: $0, keyspace.revision, context) }
    }

    /// The last piece of a stream whose next changes were compacted away.
    public func compactedLine(
        _ compact: Revision, _ current: Revision, _ format: WatchFormat, context: AnswerContext
    ) -> [UInt8] {
        line(Self.compactedWatch(compact, current), format, context: context)
    }

    /// The last piece of a stream that could not take what it was given.
    public func slowConsumerLine(_ format: WatchFormat, context: AnswerContext) -> [UInt8] {
        line(Problem(.slowConsumer), format, context: context)
    }

    private static func compactedWatch(_ compact: Revision, _ current: Revision) -> Problem {
        compacted(compact, current).with("first_revision", .number(compact.rawValue + 1))
    }
}
