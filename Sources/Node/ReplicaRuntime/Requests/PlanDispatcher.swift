import API
import Clocks
import HTTP
import NodeServices
import Store

/// Passes each admitted request to the handler of its plan.
final class PlanDispatcher {
    private let core: ReplicaCore
    private let clocks: ClockService
    private let responder: Responder
    private let reads: ReadHandler
    private let imports: ImportHandler
    private let writes: WriteHandler
    private let inboxes: InboxHandler
    private let messages: MessageTracker
    private let leadership: LeadershipHandler
    private let transitions: TransitionRecorder
    private let delegates: ReplicaDelegates
    private let queries: ReplicaQueryHandler

    init(services: RequestServices, replica: HostedReplica, queries: ReplicaQueryHandler) {
        core = services.core
        clocks = services.clocks
        responder = services.responder
        reads = replica.reads
        imports = replica.imports
        writes = replica.writes
        (inboxes, messages) = (replica.inboxes, replica.messages)
        leadership = replica.leadership
        transitions = replica.transitions
        delegates = services.delegates
        self.queries = queries
    }

    func dispatch(_ plan: Plan, of request: Request, on handle: RequestHandle) {
        guard acceptsClock(of: request, on: handle) else { return }
        switch plan {
        case .deferred: preconditionFailure("a request reached its handler before its body was parsed")
        case .response(var response):
            responder.api.complete(&response, context: core.responseContext())
            responder.send(handle, response)
        case .write(let plan) where plan.sending == nil: writes.write(plan, on: handle)
        case .write(let plan): send(plan, on: handle)
        case .messageRecord(let id, let traits): messages.serveRecord(id, traits, on: handle)
        case .importLines(let plan): imports.begin(plan, on: handle)
        case .read(let plan): reads.read(plan, on: handle)
        case .local(let plan): if !inboxes.serve(plan, on: handle) { queries.serve(plan, on: handle) }
        case .transfer(let plan): leadership.transfer(plan, on: handle)
        case .transitions(let plan): transitions.stream(plan, on: handle)
        case .message, .messages, .events, .audit, .broadcast, .fault, .secret, .restore, .join:
            guard let delegate = delegates.requests else {
                assertionFailure("RouteScope keeps these routes out of namespaces")
                return responder.reject(handle, .noSuchRoute, responder.api.traits(of: request))
            }
            delegate.dispatch(plan, on: handle)
        }
    }

    private func send(_ plan: WritePlan, on handle: RequestHandle) {
        if !core.keyspace.hasInboxes || messages.wentOverLinks(plan, on: handle),
            let delegate = delegates.requests, let older = plan.overLinks
        {
            return delegate.dispatch(older, on: handle)
        }
        if let stamped = messages.stamped(plan, on: handle) { writes.write(stamped, on: handle) }
    }

    /// Merges a request's hybrid timestamp into this node's clock. If the timestamp is invalid, rejects the
    /// request and returns false.
    private func acceptsClock(of request: Request, on handle: RequestHandle) -> Bool {
        switch responder.api.clock(of: request) {
        case .none: return true
        case .malformed(var response):
            responder.api.complete(&response, context: core.responseContext())
            responder.send(handle, response)
            return false
        case .time(let time):
            do throws(ClockError) {
                try clocks.observe(time, on: handle)
                return true
            } catch {
                responder.send(
                    handle, responder.api.reject(request, error, context: core.responseContext()))
                return false
            }
        }
    }
}
