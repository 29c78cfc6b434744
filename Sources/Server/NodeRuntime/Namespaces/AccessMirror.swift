import API
import Admission
import Consensus
import NodeCore
import Primitives
import Replication
import Store

/// Keeps a namespace's copy of users and permissions up to date, and has the root replica check passwords.
final class AccessMirror: LoopComponent, AccessAuthority {
    /// How long a follower leaves an update to the leader, whose node may not have the change yet.
    private static let followerDelay = Instant.TimeAmount.milliseconds(200)
    private static let retryInterval = Instant.TimeAmount.milliseconds(500)
    /// How long a request that is about to be denied waits for the copy to be updated.
    private static let updateTimeout = Instant.TimeAmount.seconds(1)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let root: RootReplica
    private let namespace: String
    /// When the next update may be proposed, and the versions of both states when that was decided.
    private var next: (time: Instant, root: UInt64, copy: UInt64)?
    /// The work that waits until the copy has reached a version of the root group's state, oldest first.
    private var waiting: [(version: UInt64, deadline: Instant, resume: () -> Void)] = []
    /// Results from the root replica. They are handled in this replica's own turn.
    private var completed: [() -> Void] = []

    init(services: RequestServices, root: RootReplica, namespace: String) {
        (environment, core, submitter) = (services.environment, services.core, services.submitter)
        (self.root, self.namespace) = (root, namespace)
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in deadline }
        scheduler.on(.timers) { [self] in if deadline <= now { advance() } }
    }

    /// Drops the waiting work, which refers to the replica's other components.
    func cancel() { (waiting, completed) = ([], []) }

    /// Whether the copy includes every change that this node knows of.
    private var isCurrent: Bool { includes(root.accessVersion) }
    func includes(_ rootVersion: UInt64) -> Bool {
        if isPlanted(.mirrorKeepsTokens),
            core.node.replica.keyspace.access.tokens.count
                > root.core.node.replica.keyspace.access.tokens.count
        {
            return true
        }
        return core.node.replica.keyspace.access.mirrors(rootVersion)
    }
    var hasResults: Bool { !completed.isEmpty }

    /// A quiescent group has no client, so it updates its copy when the next request wakes it.
    private var canPropose: Bool {
        core.leaderHint != nil && !core.node.replica.raft.isQuiescent
            && core.node.replica.keyspace.agreedLevel >= .namespaces
    }

    private var deadline: Instant {
        let access = core.node.replica.keyspace.access
        if hasResults || waiting.first.map({ access.mirrors($0.version) }) == true { return .zero }
        let timeout = waiting.first?.deadline ?? .never
        guard !isCurrent, canPropose else { return timeout }
        guard let next, next.root == root.accessVersion, next.copy == access.version else { return .zero }
        return min(timeout, next.time)
    }

    private func advance() {
        let results = completed
        completed = []
        for result in results { result() }
        let access = core.node.replica.keyspace.access
        let due = waiting.prefix { access.mirrors($0.version) || $0.deadline <= now }
        waiting.removeFirst(due.count)
        for entry in due { entry.resume() }
        if !isCurrent, canPropose { proposeUpdate(to: access) }
    }

    private func proposeUpdate(to copy: Access) {
        let isLeader = core.node.replica.raft.role == .leader
        // A changed copy means that the last proposal is settled. A changed root state alone does not.
        var time = next.flatMap { $0.copy == copy.version ? $0.time : nil }
        time = time ?? (isLeader ? now : now + Self.followerDelay)
        if let due = time, due <= now {
            let action = MirrorAccess(from: root.core.node.replica.keyspace.access, to: copy, in: namespace)
            submitter.submitInternal(.act(AnyAction(action)))
            time = now + Self.retryInterval
        }
        next = time.map { ($0, root.accessVersion, copy.version) }
    }

    // MARK: AccessAuthority

    func catchUp(then completion: @escaping () -> Void) {
        root.catchUp { [weak self] _ in
            self?.completed.append { [weak self] in
                guard let self else { return }
                waiting.append((root.accessVersion, now + Self.updateTimeout, completion))
            }
        }
    }

    func isVerified(_ password: Redacted, of user: String) -> Bool {
        hasSamePassword(user) && root.passwords.isVerified(password, of: user)
    }

    func verify(
        _ password: Redacted, of user: String, from address: String,
        then completion: @escaping (PasswordVerdict) -> Void
    ) {
        guard hasSamePassword(user) else {
            let detail: String = "this node has not caught up with a change of the password"
            return completion(.unchecked(Problem(.namespaceUnavailable, detail)))
        }
        root.passwords.verify(password, of: user, from: address) { [weak self] verdict in
            self?.completed.append { completion(verdict) }
        }
    }

    /// Whether the root replica has the password that the copy refers to. After a restart it may be behind.
    private func hasSamePassword(_ user: String) -> Bool {
        core.node.replica.keyspace.access.users[user]?.passwordVersion
            == root.core.node.replica.keyspace.access.users[user]?.passwordVersion
    }
}
