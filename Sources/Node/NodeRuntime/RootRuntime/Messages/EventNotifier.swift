import NodeServices
import ReplicaRuntime

/// Merges the clocks of the events that have arrived, and wakes their streams.
final class EventNotifier: EnvironmentAccess {
    let environment: NodeEnvironment
    private let streams: Streams
    private let clocks: ClockService
    private let datagrams: DatagramTransport

    init(services: RequestServices) {
        environment = services.environment
        streams = services.streams
        clocks = services.clocks
        datagrams = services.datagrams
    }

    func wakeReaders() {
        for (origin, stamp) in datagrams.events.takeArrived() { clocks.observe(stamp, from: origin) }
        if datagrams.events.takeHasNewEvents() { streams.wake(.events) }
    }
}
