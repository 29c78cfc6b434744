import API
import NodeServices
import NodeSettings
import Platform
import Primitives
import Store

/// Keeps the rendered states of services, so that equal queries and watches share one rendering.
final class ServiceStateCache: EnvironmentAccess {
    private static let maxViews = 1_024

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private var states: [ServiceView: (index: UInt64, bytes: [UInt8])] = [:]
    private var byteCount = 0
    /// When the time spent on rendering will have been a fifth of the elapsed time.
    private var busyUntil = Instant.zero

    init(core: ReplicaCore) { (environment, self.core) = (core.environment, core) }

    func index(of view: ServiceView) -> UInt64 { core.keyspace.serviceIndex(view.service) }

    /// Whether a watch should wait, so that a large service that keeps changing can't occupy the event loop.
    func shouldDefer(_ view: ServiceView) -> Bool {
        busyUntil > now + .milliseconds(50) && states[view]?.index != index(of: view)
    }

    func bytes(of view: ServiceView) -> [UInt8] {
        let index = index(of: view)
        if let state = states[view], state.index == index { return state.bytes }
        let start = Clock.now()
        let bytes = view.render(core.keyspace)
        if view.format != nil {
            busyUntil = max(busyUntil, start) + min((Clock.now() - start) * 5, .seconds(1))
        }
        byteCount += bytes.count - (states[view]?.bytes.count ?? 0)
        if states.count >= Self.maxViews
            || byteCount > environment.memoryBudget.limit / 128 / environment.replicaCount
        {
            (states, byteCount) = ([:], bytes.count)
        }
        states[view] = (index, bytes)
        return bytes
    }
}

/// Streams the state of a service. Intermediate states may be skipped, but the latest is always sent.
final class ServiceStateSource: StateSource {
    let topic: StreamTopic
    let bookmarks: StateBookmarks
    private let view: ServiceView
    private let states: ServiceStateCache
    private var sentIndex: UInt64?

    init(_ view: ServiceView, states: ServiceStateCache, bookmarks: StateBookmarks) {
        (self.view, self.states, self.bookmarks) = (view, states, bookmarks)
        topic = .service(.service(view.service))
    }

    func next(limit: Int) -> StreamChunk {
        let index = states.index(of: view)
        guard index != sentIndex else { return StreamChunk() }
        if states.shouldDefer(view) { return StreamChunk(hasMore: true) }
        sentIndex = index
        return StreamChunk(lines: withPosition(states.bytes(of: view)), count: 1)
    }
}
