import API
import Clocks
import HTTP
import NodeServices
import Store

/// Passes each admitted request to the handler of its plan.
struct PlanDispatcher {
    let core: ReplicaCore
    let clocks: ClockService
    let responder: Responder
    let delegates: ReplicaDelegates
    let reads: ReadHandler
    let imports: ImportHandler
    let writes: WriteHandler
    let inboxes: InboxHandler
    let messages: MessageTracker
    let leadership: LeadershipHandler
    let transitions: TransitionRecorder
    let queries: ReplicaQueryHandler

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
