import API
import Admission
import Consensus
import HTTP
import NodeServices
import Primitives
import Store

/// Keeps a namespace's copy of users and permissions up to date, and has the root replica check passwords.
final class AccessMirror: EnvironmentAccess, AccessAuthority {
    /// How long a follower leaves an update to the leader, whose node may not have the change yet.
    private static let followerDelay = Instant.TimeAmount.milliseconds(200)
    private static let retryInterval = Instant.TimeAmount.milliseconds(500)
    /// How long a request that is about to be denied waits for the copy to be updated.
    private static let updateTimeout = Instant.TimeAmount.seconds(1)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let root: RootLink
    private let namespace: String
    private let shared: SharedAccess
    private let passwords: VerifiedPasswords
    /// When the next update may be proposed, and the versions of both states when that was decided.
    private var next: (time: Instant, root: UInt64, copy: UInt64)?
    /// The work that waits until the copy has reached a version of the root group's state, oldest first.
    private var waiting: [(version: UInt64, deadline: Instant, resume: () -> Void)] = []
    /// The requests that the root replica has not replied to, by ID.
    private var catchUps: [UInt64: (ProblemCode?) -> Void] = [:]
    private var passwordChecks: [UInt64: (PasswordVerdict) -> Void] = [:]
    /// They are handled in this replica's own turn.
    private var replies: [RootReply] = []

    init(
        core: ReplicaCore, submitter: CommandSubmitter, access: SharedAccess, passwords: VerifiedPasswords,
        root: RootLink, namespace: String
    ) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
        self.root = root
        self.namespace = namespace
        shared = access
        self.passwords = passwords
    }

    /// Drops the waiting work, which refers to the replica's other components.
    func cancel() {
        waiting = []
        catchUps = [:]
        passwordChecks = [:]
        replies = []
    }

    /// Takes a reply if it is to one of this mirror's requests, and returns whether it is.
    @discardableResult func receive(_ reply: RootReply) -> Bool {
        guard catchUps[reply.id] != nil || passwordChecks[reply.id] != nil else { return false }
        replies.append(reply)
        return true
    }

    /// Whether the copy includes every change that this node knows of.
    var isCurrent: Bool { includes(root.snapshot.access.version) }
    private func includes(_ rootVersion: UInt64) -> Bool { version.map { $0 >= rootVersion } ?? false }

    /// The version of the root group's permissions that the copy has; nil if there is no copy.
    var version: UInt64? {
        if isPlanted(.mirrorKeepsTokens),
            core.keyspace.access.tokens.values.contains(where: { root.snapshot.access.tokens[$0.id] == nil })
        {
            return .max
        }
        return core.keyspace.access.rootVersion
    }
    var hasResults: Bool { !replies.isEmpty }

    /// A quiescent group has no client, so it updates its copy when the next request wakes it.
    private var canPropose: Bool {
        core.leaderHint != nil && !core.raft.isQuiescent && (core.shard == nil || core.acceptsWrites)
    }

    var deadline: Instant {
        if !hasResults, waiting.isEmpty, isCurrent { return .never }
        let access = core.keyspace.access
        if hasResults || waiting.first.map({ access.mirrors($0.version) }) == true { return .zero }
        let timeout = waiting.first?.deadline ?? .never
        guard !isCurrent, canPropose else { return timeout }
        guard let next, next.root == root.snapshot.access.version, next.copy == access.version else {
            return .zero
        }
        return min(timeout, next.time)
    }

    func advance() {
        guard deadline <= now else { return }
        for reply in exchange(&replies, with: []) { handle(reply) }
        let access = core.keyspace.access
        let due = waiting.prefix { access.mirrors($0.version) || $0.deadline <= now }
        waiting.removeFirst(due.count)
        for entry in due { entry.resume() }
        if !isCurrent, canPropose { proposeUpdate(to: access) }
    }

    private func handle(_ reply: RootReply) {
        switch reply {
        case .caughtUp(let id, let version, let failure):
            guard let resume = catchUps.removeValue(forKey: id) else {
                fatalError("a second reply")
            }
            waiting.append((version, now + Self.updateTimeout, { resume(failure) }))
        case .verdict(let id, let verdict):
            guard let resume = passwordChecks.removeValue(forKey: id) else {
                fatalError("a second reply")
            }
            resume(verdict)
        case .delivered: break
        }
    }

    private func proposeUpdate(to copy: Access) {
        let isLeader = core.isLeader
        // A changed copy means that the last proposal is settled. A changed root state alone does not.
        var time = next.flatMap { $0.copy == copy.version ? $0.time : nil }
        time = time ?? (isLeader ? now : now + Self.followerDelay)
        if let due = time, due <= now {
            let action = MirrorAccess(from: root.snapshot.access, to: copy, in: namespace)
            submitter.submitInternal(.act(AnyAction(action)))
            time = now + Self.retryInterval
        }
        next = time.map { ($0, root.snapshot.access.version, copy.version) }
    }

    // MARK: AccessAuthority

    var rootAccess: Access? { shared.root }

    /// The copy has only the version of each hash, and only for the namespace's own users.
    private func passwordVersion(of user: String) -> UInt64? {
        (core.keyspace.access.users[user] ?? rootAccess?.users[user])?.passwordVersion
    }

    func catchUp(then completion: @escaping (ProblemCode?) -> Void) {
        let id: UInt64 = root.nextID()
        catchUps[id] = completion
        root.send(.catchUp(id: id))
    }

    func isVerified(_ password: Redacted, of user: String) -> Bool {
        let original: AccessUser? = root.snapshot.access.users[user]
        return original?.passwordVersion == passwordVersion(of: user)
            && passwords.contains(user, password, original?.password, at: now)
    }

    func verify(
        _ password: Redacted, of user: String, for client: WaitingClient,
        then completion: @escaping (PasswordVerdict) -> Void
    ) {
        let id: UInt64 = root.nextID()
        // Registered with the replica, so that a drain waits for the verdict.
        let token: UInt64 = core.pending.insert(
            .continuation { completion(.unchecked(Problem($0 ?? .shuttingDown))) })
        passwordChecks[id] = { [core] in if core.pending.remove(token) != nil { completion($0) } }
        let version: UInt64? = passwordVersion(of: user)
        root.send(
            .verifyPassword(id: id, password, user: user, version: version, address: client.address))
    }
}
