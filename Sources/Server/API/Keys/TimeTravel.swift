// Reads at a past wall-clock time.

import HTTP
import Primitives
import Store

extension HTTPAPI {
    /// Renders a read at `instant`: the read at the matching revision, plus that revision's commit time.
    func render(
        _ plan: ReadPlan, at instant: WallTime, keyspace: Keyspace, context: ResponseContext,
        isFinal: Bool
    ) -> ReadResult {
        let revision: Revision
        do throws(Problem) {
            revision = try self.revision(.instant(instant), of: .at, keyspace, context)
        } catch {
            return .response(problem(error, traits: plan.traits, context: context))
        }
        var plan = plan
        plan.at = nil
        plan.target = plan.target.read(at: revision)
        func addingRevisionTime(_ response: consuming HTTP.Response) -> HTTP.Response {
            response.setField("Parley-Revision", revision.rawValue)
            if let time = keyspace.time(of: revision) {
                response.setField("Parley-Revision-Time", time.rfc3339)
            }
            return response
        }
        switch render(read: plan, keyspace: keyspace, context: context, isFinal: isFinal) {
        case .response(let response): return .response(addingRevisionTime(response))
        case .pending(_, let render), .large(_, let render): return .response(addingRevisionTime(render()))
        case .stream(let head, let lines): return .stream(addingRevisionTime(head), lines)
        case .wait: return .wait
        case .offload: return .offload
        case .watch(let head, let request): return .watch(head, request)
        case .service(let head, let read): return .service(head, read)
        case .topic(let head, let stream): return .topic(head, stream)
        case .lockWatch(let head, let watch): return .lockWatch(head, watch)
        }
    }

    /// Resolves a revision or timestamp parameter to a revision.
    func revision(
        _ moment: HistoryPoint, of name: Parameter, _ keyspace: Keyspace, _ context: ResponseContext
    ) throws(Problem) -> Revision {
        switch moment {
        case .revision(let revision):
            if revision > keyspace.revision { throw Self.future(keyspace.revision) }
            if revision < keyspace.compactRevision {
                throw Self.compacted(keyspace.compactRevision, keyspace.revision)
            }
            return revision
        case .instant(let instant):
            let now = max(keyspace.lastTime, context.time ?? keyspace.lastTime)
            guard instant <= now else {
                throw Problem(
                    .futureRevision,
                    """
                    \(name.rawValue) is \(instant.rfc3339), which is in the future; this node's time is \
                    \(now.rfc3339)
                    """
                ).with("parameter", .text(name.rawValue)).with("time", .text(now.rfc3339))
                    .with("current_revision", .number(keyspace.revision.rawValue))
            }
            guard let revision = keyspace.revision(notAfter: instant) else {
                let oldest = keyspace.oldestTime?.rfc3339 ?? ""
                throw Problem(
                    .compacted,
                    "\(name.rawValue) is \(instant.rfc3339), but the history before \(oldest) was compacted"
                ).with("parameter", .text(name.rawValue)).with("oldest_time", .text(oldest))
                    .with("compact_revision", .number(keyspace.compactRevision.rawValue))
                    .with("current_revision", .number(keyspace.revision.rawValue))
            }
            return revision
        }
    }
}

extension ReadPlan.Target {
    /// Returns the same read at an earlier revision, if the target supports that.
    fileprivate func read(at revision: Revision) -> ReadPlan.Target {
        switch self {
        case .key(var query):
            query.revision = revision
            return .key(query)
        case .history(var query):
            query.last = revision
            return .history(query)
        case .range(var query):
            query.revision = revision
            return .range(query)
        default: return self
        }
    }
}
