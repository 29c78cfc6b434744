import Primitives
import Security
package import Storage
package import Store
import Synchronization

/// The scheduled backups that a node writes: those of its options, or else those of the cluster's setting.
package final class NodeBackups: Sendable {
    private struct State {
        var plan: ScheduledBackups?
        var adopted: BackupSetting?
        var branch: BackupBranch?
        var version: Int = 0
    }

    /// The settings of this node's options.
    package let own: ScheduledBackups?
    /// Whether the options turn the cluster's backups off.
    package let isOff: Bool
    private let variables: @Sendable (String) -> String?
    private let state: Mutex<State>

    package init(
        _ own: ScheduledBackups?, isOff: Bool = false,
        variables: @escaping @Sendable (String) -> String? = { _ in nil }
    ) {
        self.own = own
        self.isOff = isOff
        self.variables = variables
        state = Mutex(State(plan: own))
    }

    package var plan: ScheduledBackups? { state.withLock { $0.plan } }
    /// Changes with ``plan``.
    package var version: Int { state.withLock { $0.version } }
    /// The root group's branch, which the namespaces follow.
    package var branch: BackupBranch? { state.withLock { $0.branch } }

    package func target(of setting: BackupSetting) -> BackupTarget {
        ScheduledBackups(setting, variables: variables).target
    }

    /// Adopts the root group's state.
    package func follow(_ root: Keyspace) {
        guard root.replicatesBackups else { return }
        let setting: BackupSetting? = root.backupSetting
        state.withLock { state in
            state.branch = root.backupBranch
            if own == nil, state.adopted != setting {
                state.adopted = setting
                state.plan = setting.map { ScheduledBackups($0, variables: variables) }
                state.version += 1
            }
            if let plan = state.plan {
                plan.identity.require(root.backupLocation(at: plan.setting.destination))
            }
        }
    }
}

extension NodeConfiguration {
    /// This replica's scheduled backups; nil if they are off. They can change while the node runs.
    package var scheduledBackups: ScheduledBackups? {
        get { backups.plan.map { plan in namespace.map { plan.inSubdirectory("ns-\($0)") } ?? plan } }
        set { backups = NodeBackups(newValue) }
    }
}
