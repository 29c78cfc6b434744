import NodeServices
import ReplicaRuntime

/// Wires the messages and events that travel as datagrams.
struct MessagingComponents {
    let reporter: LinkMessageReporter
    let lossReporter: LinkLossReporter
    let receiver: MessageReceiver
    let messageSender: MessageSender
    let events: EventHandler

    init(services: RequestServices, network: NetworkComponents, replica: HostedReplica) {
        let directory = ParticipantDirectory(environment: services.environment, core: services.core)
        reporter = LinkMessageReporter(services: services)
        lossReporter = LinkLossReporter(services: services)
        receiver = MessageReceiver(services: services, directory: directory)
        messageSender = MessageSender(
            services: services, peerSender: network.peerSender, longPolls: replica.longPolls,
            directory: directory, receiver: receiver)
        events = EventHandler(services: services, streamer: replica.streamer)
        services.delegates.links = receiver
        services.inboxes.onArrival = { [weak replica, weak reporter, weak lossReporter] name in
            replica?.wakeReaders(of: name)
            reporter?.messageArrived(for: name)
            lossReporter?.messageArrived(for: name)
        }
        services.outbox.onRisk = { [weak lossReporter] in lossReporter?.addRisk(to: $0) }
        services.datagrams.links.onBroadcast = { [weak lossReporter] in lossReporter?.scheduleReview() }
        services.datagrams.events.onPublication = { [weak lossReporter] in lossReporter?.scheduleReview() }
    }
}
