import NodeServices
import ReplicaRuntime

/// Merges the clocks of the events that have arrived, and wakes their streams.
final class EventNotifier: EnvironmentAccess {
    let environment: NodeEnvironment
    private let streams: Streams
    private let clocks: ClockService
    private let datagrams: DatagramTransport

    init(environment: NodeEnvironment, streams: Streams, clocks: ClockService, datagrams: DatagramTransport) {
        self.environment = environment
        self.streams = streams
        self.clocks = clocks
        self.datagrams = datagrams
    }

    func wakeReaders() {
        for (origin, stamp) in datagrams.events.takeArrived() { clocks.observe(stamp, from: origin) }
        if datagrams.events.takeHasNewEvents() { streams.wake(.events) }
    }
}
