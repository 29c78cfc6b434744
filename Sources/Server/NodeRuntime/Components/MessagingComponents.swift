/// Wires messages, inboxes, events and global snapshots.
struct MessagingComponents {
    let directory: ParticipantDirectory
    let snapshotRecorder: GlobalSnapshotRecorder
    let receiver: MessageReceiver
    let inboxReader: InboxReader
    let messageSender: MessageSender
    let participants: ParticipantHandler
    let globalSnapshots: GlobalSnapshotHandler
    let events: EventHandler

    init(
        services: RequestServices, network: NetworkComponents, replica: HostedReplica,
        operations: OperationsComponents, process: ProcessResources
    ) {
        directory = ParticipantDirectory(environment: services.environment, core: services.core)
        snapshotRecorder = GlobalSnapshotRecorder(
            environment: services.environment, core: services.core, waiters: services.waiters,
            inboxes: services.inboxes, datagrams: process.datagrams, clocks: services.clocks,
            directory: directory)
        receiver = MessageReceiver(
            environment: services.environment, core: services.core, waiters: services.waiters,
            inboxes: services.inboxes, outbox: services.outbox, datagrams: process.datagrams,
            tracer: services.tracer, clocks: services.clocks, directory: directory,
            snapshotRecorder: snapshotRecorder)
        inboxReader = InboxReader(
            environment: services.environment, core: services.core, inboxes: services.inboxes,
            datagrams: process.datagrams, clocks: services.clocks, submitter: services.submitter,
            directory: directory, snapshotRecorder: snapshotRecorder, receiver: receiver)
        messageSender = MessageSender(
            environment: services.environment, core: services.core, waiters: services.waiters,
            inboxes: services.inboxes, outbox: services.outbox, datagrams: process.datagrams,
            tracer: services.tracer, clocks: services.clocks, responder: services.responder,
            permissions: services.permissions, peerSender: network.peerSender, longPolls: replica.longPolls,
            directory: directory)
        participants = ParticipantHandler(
            environment: services.environment, core: services.core, waiters: services.waiters,
            inboxes: services.inboxes, datagrams: process.datagrams, tracer: services.tracer,
            clocks: services.clocks, responder: services.responder, permissions: services.permissions,
            longPolls: replica.longPolls, streamer: replica.streamer, directory: directory,
            receiver: receiver, inboxReader: inboxReader, messageSender: messageSender,
            nodeStatus: operations.statusReporter.status)
        globalSnapshots = GlobalSnapshotHandler(
            environment: services.environment, core: services.core, waiters: services.waiters,
            datagrams: process.datagrams, responder: services.responder, snapshotRecorder: snapshotRecorder,
            nodeStatus: operations.statusReporter.status)
        events = EventHandler(
            environment: services.environment, core: services.core, datagrams: process.datagrams,
            clocks: services.clocks, responder: services.responder, permissions: services.permissions,
            streamer: replica.streamer)
    }
}
