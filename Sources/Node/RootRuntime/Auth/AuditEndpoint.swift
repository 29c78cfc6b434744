import API
import NodeServices
import ReplicaRuntime

/// Serves `/audit` from the records in memory.
final class AuditEndpoint: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let auditTrail: AuditTrail
    private let responder: Responder
    private let streamer: StreamManager

    init(services: RequestServices, streamer: StreamManager) {
        environment = services.environment
        core = services.core
        auditTrail = services.auditTrail
        responder = services.responder
        self.streamer = streamer
    }

    func serve(_ plan: AuditPlan, on handle: RequestHandle) {
        let start = auditTrail.position(after: plan.query.after)
        switch plan.mode {
        case .list(let limit):
            let isComplete =
                start.isKnown && (plan.query.after == nil || start.place >= auditTrail.dropped(plan.query))
            let found =
                plan.query.after == nil
                ? auditTrail.newest(plan.query, limit: limit)
                : auditTrail.records(plan.query, after: start.place, limit: limit).records
            responder.send(
                handle,
                responder.api.render(
                    audit: found, of: plan, isComplete: isComplete, context: core.responseContext()))
        case .follow(let format, let limit, let wait):
            streamer.begin(
                LogSource(
                    auditTrail, plan.query, after: start, from: plan.query.position, format, responder.api),
                responder.api.auditStream(format, of: plan, context: core.responseContext()),
                limit: limit, wait: wait, plan.traits,
                on: handle)
        }
    }
}
