package import Primitives
package import Store

/// The result of hashing a password and comparing it.
package enum PasswordVerdict {
    case correct
    case wrong
    case unchecked(any Error)
}

/// What admission needs from the replica that it guards. All callbacks run on the event loop.
package protocol AdmissionHost: AnyObject {
    var now: Instant { get }
    var wall: WallTime { get }
    /// The time against which tokens expire.
    var authTime: WallTime { get }
    var access: AccessSummary { get }
    /// A copy of the users, roles, tokens and limits, which costs more than ``access``.
    var accessState: Access { get }
    /// In a namespace, the state of the node's root replica, which has all logins and users.
    var rootAccess: Access? { get }
    /// A copy of the whole state. It is read only for a call that is over a limit.
    var keyspace: Keyspace { get }
    /// Why the replica takes no calls, because it is shutting down or out of service; nil if it does.
    var outage: Refusal? { get }
    /// Whether the replica has been up to date at any time since it started.
    var hasBeenCurrent: Bool { get }
    /// Whether a fatal error may have discarded the state, including its users.
    var hasFailed: Bool { get }
    var startupState: AuthReadiness.NodeState { get }

    /// Waits until the replica has applied everything that was committed before the call.
    func readIndex(within timeout: Instant.TimeAmount, then completion: @escaping ((any Error)?) -> Void)
    /// The same for the users and permissions, which a namespace copies from the root group.
    func refreshAccess(within timeout: Instant.TimeAmount, then completion: @escaping ((any Error)?) -> Void)
    func recordUse(ofToken id: String)
    func isRecoveryToken(_ secret: Redacted) -> Bool
    /// Whether the password was recently found correct.
    func isVerified(_ password: Redacted, of user: String) -> Bool
    func verify(
        _ password: Redacted, of user: String, for client: WaitingClient,
        then completion: @escaping (PasswordVerdict) -> Void)
}

/// The client of a password check.
package struct WaitingClient {
    package let address: String
    package let isWaiting: () -> Bool

    package init(address: String, isWaiting: @escaping () -> Bool) {
        self.address = address
        self.isWaiting = isWaiting
    }
}

/// The facts about access control that every call needs. Copying them retains nothing.
package struct AccessSummary {
    package let version: UInt64
    package let isEnabled: Bool
    package let hasUsers: Bool
    package let hasLimits: Bool

    package init(_ access: borrowing Access) {
        version = access.version
        isEnabled = access.isEnabled
        hasUsers = access.isBootstrapped
        hasLimits = !access.limits.isEmpty
    }

    /// Whether a call with this rule needs credentials now.
    package func requiresIdentity(_ rule: IdentityRule) -> Bool {
        rule == .whileAuthIsEnabled && isEnabled || rule == .onceUsersExist && hasUsers
    }
}
