import ReplicaRuntime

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
        operations: OperationsComponents
    ) {
        directory = ParticipantDirectory(environment: services.environment, core: services.core)
        snapshotRecorder = GlobalSnapshotRecorder(services: services, directory: directory)
        receiver = MessageReceiver(
            services: services, directory: directory, snapshotRecorder: snapshotRecorder)
        inboxReader = InboxReader(
            services: services, directory: directory, snapshotRecorder: snapshotRecorder, receiver: receiver)
        messageSender = MessageSender(
            services: services, peerSender: network.peerSender, longPolls: replica.longPolls,
            directory: directory)
        participants = ParticipantHandler(
            services: services, replica: replica, directory: directory, receiver: receiver,
            inboxReader: inboxReader, messageSender: messageSender,
            nodeStatus: operations.statusReporter.status)
        globalSnapshots = GlobalSnapshotHandler(
            services: services, snapshotRecorder: snapshotRecorder,
            nodeStatus: operations.statusReporter.status)
        events = EventHandler(services: services, streamer: replica.streamer)
    }
}
