import API
import NodeServices
import NodeSettings
import ReplicaRuntime
import Replication
import Store

/// Passes the root group's messages, participants and catalogue to the components that act on them.
package final class RootStateObserver: StateDelegate, EnvironmentAccess {
    let environment: NodeEnvironment
    private let inboxes: Inboxes
    private let outbox: Outbox
    private let directory: ParticipantDirectory
    private let snapshotRecorder: GlobalSnapshotRecorder
    private let receiver: MessageReceiver
    private let participants: ParticipantHandler
    /// Called when the catalogue of namespaces may have changed.
    package var onCatalogueChanged: () -> Void = {}

    init(services: RequestServices, messaging: MessagingComponents) {
        environment = services.environment
        inboxes = services.inboxes
        outbox = services.outbox
        directory = messaging.directory
        snapshotRecorder = messaging.snapshotRecorder
        receiver = messaging.receiver
        participants = messaging.participants
    }

    func perform(_ effect: ReplicaEffect) {
        switch effect {
        case .deliver(let message): receiver.deliver(message)
        case .messageEnded(let number, let wasTaken):
            outbox.end(logged: number, wasTaken: wasTaken, at: wall)
        case .announced(let id, let announcement): receiver.deliver(announcement, id: id)
        default: fatalError("the replica performs its other effects itself")
        }
    }

    func rowChanged(_ row: RowKey) {
        if row.isNamespace || row.isAboutBackups { onCatalogueChanged() }
        if let name = row.participant { receiver.participantChanged(name) }
        if let name = row.loggedInbox, directory.home(of: name) == memberList.localID {
            inboxes.markChanged(name)
            snapshotRecorder.recordLogged(in: name)
        }
    }

    func stateReplaced() {
        for name in inboxes.names { receiver.participantChanged(name) }
        receiver.stateReplaced()
        onCatalogueChanged()
    }

    func finishRemoval(_ removal: PendingRequest.MessageRemoval, count: Int, failure: ProblemCode?) {
        participants.finishRemoval(removal, count: count, failure)
    }
}
