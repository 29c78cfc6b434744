import API
import Clocks
import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store
import Watches

/// Publishes, lists and streams the events that spread by gossip.
final class EventHandler: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let datagrams: DatagramTransport
    private let clocks: ClockService
    private let responder: Responder
    private let permissions: PermissionChecker
    private let streamer: StreamManager

    init(
        core: ReplicaCore, datagrams: DatagramTransport, clocks: ClockService, responder: Responder,
        permissions: PermissionChecker, streamer: StreamManager
    ) {
        environment = core.environment
        self.core = core
        self.datagrams = datagrams
        self.clocks = clocks
        self.responder = responder
        self.permissions = permissions
        self.streamer = streamer
    }

    func serve(_ plan: EventPlan, on handle: RequestHandle) {
        let layer = datagrams.events
        switch plan.action {
        case .publish(let topic, let body, let ttl):
            if responder.rejectIfRemoved(handle, plan.traits) { return }
            clocks.tick()
            var stamp: Stamp = memberList.peerStamp(clocks.stamp)
            if core.keyspace.agreedLevel < .eventVectors { stamp.vector = nil }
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
            guard let start = start(of: query, plan, on: handle) else { return }
            let page: EventPage = layer.events.read(
                topic: query.topic, after: start.cursor, limit: limit, at: now)
            responder.send(
                handle,
                responder.api.render(
                    events: page.items.compactMap { layer.view(of: $0.item) }, upTo: page.cursor,
                    hasMore: page.hasMore, of: plan, isComplete: start.isKnown,
                    context: core.responseContext()))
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

    /// Returns the cursor at which a reader starts. Rejects the request if another cluster has issued it.
    private func start(
        of query: EventQuery, _ plan: EventPlan, on handle: RequestHandle
    ) -> EventStreamSource.Start? {
        var start: EventStreamSource.Start =
            query.after.map { datagrams.events.events.cursor(after: $0) } ?? (
                query.cursor ?? EventCursor(), true
            )
        guard let history = core.keyspace.positionHistory else { return start }
        guard start.cursor.history == nil || start.cursor.history == history else {
            responder.reject(
                handle, .compacted, plan.traits,
                detail: "the position is from another history: the cluster was recreated or restored; "
                    + "start again without it")
            return nil
        }
        start.cursor.history = history
        return start
    }

    private func stream(
        _ query: EventQuery, _ format: WatchFormat, _ plan: EventPlan, limit: Int?, wait: Instant.TimeAmount?,
        on handle: RequestHandle
    ) {
        guard let start = start(of: query, plan, on: handle) else { return }
        let source: EventStreamSource = EventStreamSource(
            datagrams.events, query, after: start, format, responder.api, environment: environment)
        streamer.begin(
            source, responder.api.eventStream(format, of: plan, context: core.responseContext()),
            limit: limit, wait: wait,
            plan.traits, on: handle)
    }
}

extension FormatLevel {
    /// Adds the vector clock to events.
    fileprivate static let eventVectors: FormatLevel = .writeIDs
}
