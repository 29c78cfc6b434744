import Backups
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Storage
import Store

/// Lets the root leader delete the backups of ended histories.
///
/// Two passes must agree, and they are a day of uptime apart, because the wall clock may be wrong.
final class BackupExpirer: EnvironmentAccess {
    private typealias Outcome = Result<(found: EndedHistories.Found, deleted: Int), any Error>

    private static let passInterval: Instant.TimeAmount = .seconds(86_400)
    /// The interval at which a node checks whether it may begin a pass, or has finished one.
    private static let checkInterval: Instant.TimeAmount = .seconds(600)

    let environment: NodeEnvironment
    private let root: RootReplica
    private let workers: NodeWorkers
    private var found: EndedHistories.Found = [:]
    private var running: BackgroundTask<Outcome>?
    private(set) var deadline: Instant

    init(root: RootReplica, workers: NodeWorkers) {
        self.workers = workers
        environment = root.environment
        self.root = root
        deadline = root.environment.startedAt + Self.checkInterval
    }

    func advance() {
        guard deadline <= now else { return }
        deadline = now + Self.checkInterval
        if let running { return running.result.map(finish) ?? () }
        guard let plan = configuration.scheduledBackups, root.core.isLeader, root.core.isReady,
            root.core.outOfService == nil, !environment.isStopping
        else { return }
        guard
            let histories = EndedHistories(
                in: plan.target, of: root.core.keyspace, span: plan.retention.span, at: wall)
        else { return found = [:] }
        running = BackgroundTask(on: workers.uploads) { [found] _ in
            Outcome { try histories.run(agreeingWith: found) }
        }
    }

    private func finish(_ outcome: Outcome) {
        running = nil
        deadline = now + Self.passInterval
        switch outcome {
        case .success(let pass):
            found = pass.found
            guard pass.deleted > 0 else { return }
            report(
                .notice("deleted \(pass.deleted) backup files of deleted namespaces and replaced histories"))
        case .failure(let error):
            found = [:]
            report(
                .warning("the backups of deleted namespaces and replaced histories can't expire: \(error)"))
        }
    }
}
