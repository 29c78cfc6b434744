import NodeServices
import NodeSettings
import ReplicaRuntime
import Replication
import Store

/// Passes the root group's messages, participants and catalogue to the components that act on them.
final class RootStateObserver: StateDelegate, EnvironmentAccess {
    let environment: NodeEnvironment
    private let receiver: MessageReceiver
    private let reporter: LinkMessageReporter
    /// Called when the catalogue of namespaces may have changed.
    var onCatalogueChanged: () -> Void = {}

    init(environment: NodeEnvironment, receiver: MessageReceiver, reporter: LinkMessageReporter) {
        self.environment = environment
        self.receiver = receiver
        self.reporter = reporter
    }

    func perform(_ effect: ReplicaEffect) {
        switch effect {
        case .deliver(let message): receiver.deliver(message)
        case .announced(let id, let announcement): receiver.deliver(announcement, id: id)
        default: fatalError("the replica performs its other effects itself")
        }
    }

    func rowChanged(_ row: RowKey) {
        if row.isNamespace || row.isAboutBackups { onCatalogueChanged() }
        if let name = row.participant { participantChanged(name) }
        if let name = row.inboxName { reporter.inboxChanged(name) }
    }

    private func participantChanged(_ name: String) {
        receiver.participantChanged(name, hadRecord: reporter.hadRecord(of: name))
    }

    func stateReplaced() {
        for name in receiver.inboxes.names { participantChanged(name) }
        reporter.stateReplaced()
        onCatalogueChanged()
    }
}
