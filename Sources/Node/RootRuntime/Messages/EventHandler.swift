import API
import Gossip
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store
import WatchProtocol

/// Publishes, lists and streams the events that spread by gossip.
final class EventHandler: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let datagrams: DatagramTransport
    private let clocks: ClockService
    private let responder: Responder
    private let permissions: PermissionChecker
    private let streamer: StreamManager

    init(services: RequestServices, streamer: StreamManager) {
        environment = services.environment
        core = services.core
        datagrams = services.datagrams
        clocks = services.clocks
        responder = services.responder
        permissions = services.permissions
        self.streamer = streamer
    }

    func serve(_ plan: EventPlan, on handle: RequestHandle) {
        let layer = datagrams.events
        switch plan.action {
        case .publish(let topic, let body, let ttl):
            clocks.tick()
            let stamp = clocks.stamp
            var outcome: EventOutcome
            do throws(EventRejection) {
                let sealed = EventStamp.encode(stamp, before: body)
                outcome = .published(try layer.publish(topic: topic, sealed, ttl: ttl, at: now), stamp)
            } catch {
                outcome = .rejected(error)
            }
            responder.send(
                handle,
                responder.api.render(event: plan, outcome: outcome, context: core.responseContext()))
        case .list(let query, let limit):
            let start = layer.position(after: query.after)
            let found = layer.events.stored(topic: query.topic, after: start.place, limit: limit)
            let views = found.compactMap { layer.view(of: $0) }
            responder.send(
                handle,
                responder.api.render(
                    events: views, of: plan, isComplete: start.isKnown, context: core.responseContext()))
        case .show(let id):
            let memberList = memberList
            let event = layer.events.event(id).flatMap {
                permissions.allows(RequiredPermission(.read, .events, $0.topic), on: handle) ? $0 : nil
            }
            responder.send(
                handle,
                responder.api.render(
                    event: id, event.flatMap { layer.view(of: $0) },
                    coverage: layer.events.coverage(of: id), of: plan, names: { memberList.name(of: $0) },
                    isOrigin: id.origin == memberList.localID, context: core.responseContext()))
        case .follow(let query, let format, let limit, let wait):
            stream(query, format, plan, limit: limit, wait: wait, on: handle)
        }
    }

    private func stream(
        _ query: EventQuery, _ format: WatchFormat, _ plan: EventPlan, limit: Int?, wait: Instant.TimeAmount?,
        on handle: RequestHandle
    ) {
        let log = datagrams.events
        let source = LogSource(
            log, query, after: log.position(after: query.after), from: query.position, format, responder.api)
        streamer.begin(
            source, responder.api.eventStream(format, of: plan, context: core.responseContext()),
            limit: limit, wait: wait,
            plan.traits, on: handle)
    }
}
