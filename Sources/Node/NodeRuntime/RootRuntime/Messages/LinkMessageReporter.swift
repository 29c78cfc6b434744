import API
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Records in the replicated state which participants have messages in this node's memory. Other nodes then
/// send their readers here, and the loss of that memory leaves a gap.
final class LinkMessageReporter: EnvironmentAccess {
    /// The record outlasts the messages, so that a steady flow causes no writes.
    private static let linger: Instant.TimeAmount = .seconds(2)
    private static let interval: Instant.TimeAmount = .seconds(1)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let inboxes: LinkInboxes
    private let submitter: CommandSubmitter
    private let process: UInt64
    /// The participants that have or need a record, each with the time until which it does.
    private var watched: [RowKey: Instant] = [:]
    private var reporting: Set<RowKey> = []
    private var confirmed: Set<RowKey> = []
    private(set) var deadline: Instant = .never
    private var hasScanned: Bool = false

    init(core: ReplicaCore, inboxes: LinkInboxes, submitter: CommandSubmitter, processID: UInt64) {
        environment = core.environment
        self.core = core
        self.inboxes = inboxes
        self.submitter = submitter
        process = processID
    }

    func advance() {
        if !exchange(&hasScanned, with: true) { stateReplaced() }
        if deadline <= now { report() }
    }

    func messageArrived(for name: String) {
        guard name != configuration.name else { return }
        if watched.updateValue(now + Self.linger, forKey: .inbox(name)) ?? .zero <= now { deadline = now }
    }

    /// Finds a record that an earlier process has left.
    func inboxChanged(_ name: String) {
        guard watched[.inbox(name)] == nil, core.keyspace.inbox(name)?.linkProcess ?? 0 != 0, isHome(of: name)
        else {
            return
        }
        (watched[.inbox(name)], deadline) = (now, now)
    }

    /// Whether the log has this process's record, or had it until the participant moved or ended.
    func hadRecord(of name: String) -> Bool { confirmed.contains(.inbox(name)) }

    func stateReplaced() {
        for inbox in core.keyspace.inboxes(limit: .max) { inboxChanged(inbox.name) }
    }

    private func isHome(of name: String) -> Bool {
        core.keyspace.participant(name)?.home == configuration.name
    }

    private func report() {
        for name in watched.keys.compactMap(\.inboxName).sorted() {
            let row: RowKey = .inbox(name)
            guard let until = watched[row], !reporting.contains(row) else { continue }
            let isHolding: Bool = now < until || inboxes[name].messages.contains { $0.item.passedBy.isEmpty }
            let recorded: UInt64 = core.keyspace.inbox(name)?.linkProcess ?? 0
            guard isHome(of: name), isHolding || recorded != 0 else {
                watched[row] = nil
                confirmed.remove(row)
                continue
            }
            guard core.keyspace.hasInboxes, recorded != (isHolding ? process : 0) else { continue }
            reporting.insert(row)
            confirmed.remove(row)
            let action: ReportLinkMessages = ReportLinkMessages {
                ($0.inbox, $0.home, $0.process, $0.isHolding) = (name, configuration.name, process, isHolding)
            }
            submitter.submitInternal(action, deadline: now + .seconds(5)) { [weak self] result in
                self?.reporting.remove(row)
                if isHolding, case .success = result { self?.confirmed.insert(row) }
            }
        }
        deadline = watched.isEmpty ? .never : now + Self.interval
    }
}
