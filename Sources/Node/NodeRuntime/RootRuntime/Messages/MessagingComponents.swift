import NodeServices
import ReplicaRuntime

/// Wires the messages and events that travel as datagrams.
struct MessagingComponents {
    let reporter: LinkMessageReporter
    let lossReporter: LinkLossReporter
    let receiver: MessageReceiver
    let messageSender: MessageSender
    let events: EventHandler

    init(base: BaseComponents, network: NetworkComponents, handlers: RequestHandlers, main: MainLoopServices)
    {
        let directory = ParticipantDirectory(environment: base.environment, core: base.core)
        reporter = LinkMessageReporter(
            core: base.core, inboxes: main.inboxes, submitter: base.submitter,
            processID: base.shared.processID)
        lossReporter = LinkLossReporter(
            core: base.core, inboxes: main.inboxes, outbox: base.outbox, datagrams: main.datagrams,
            submitter: base.submitter, processID: base.shared.processID, workers: base.shared.workers)
        receiver = MessageReceiver(
            core: base.core, inboxes: main.inboxes, outbox: base.outbox, datagrams: main.datagrams,
            tracer: base.tracer, clocks: base.clocks, directory: directory)
        messageSender = MessageSender(
            core: base.core, health: base.health, outbox: base.outbox, clocks: base.clocks,
            routes: MessageSender.Routes(
                datagrams: main.datagrams, peerSender: network.peerSender, directory: directory,
                receiver: receiver),
            clients: MessageSender.Clients(
                responder: base.responder, permissions: base.permissions, longPolls: handlers.longPolls,
                tracer: base.tracer))
        events = EventHandler(
            core: base.core, datagrams: main.datagrams, clocks: base.clocks, responder: base.responder,
            permissions: base.permissions, streamer: handlers.streamer)
        base.delegates.links = receiver
        main.inboxes.onArrival = { [weak handlers, weak reporter, weak lossReporter] name in
            handlers?.wakeReaders(of: name)
            reporter?.messageArrived(for: name)
            lossReporter?.messageArrived(for: name)
        }
        base.outbox.onRisk = { [weak lossReporter] in lossReporter?.addRisk(to: $0) }
        main.datagrams.links.onBroadcast = { [weak lossReporter] in lossReporter?.scheduleReview() }
        main.datagrams.events.onPublication = { [weak lossReporter] in lossReporter?.scheduleReview() }
    }
}
