import NodeServices
import Primitives
import ReplicaRuntime
import Store

/// The root replica's end of `SharedAccess`.
final class AccessPublisher: EnvironmentAccess {
    private static let interval: Instant.TimeAmount = .seconds(1)
    private static let maxTokensPerEntry: Int = 1_024

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let shared: SharedAccess
    private var publishedVersion: UInt64 = 0
    private var publishedTokens: TokenTable
    /// The used tokens that have not been proposed yet.
    private var used: [String] = []
    private var nextProposal: Instant = .zero
    private var hasChanged: Bool = false

    init(core: ReplicaCore, submitter: CommandSubmitter, access: SharedAccess) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
        shared = access
        publishedTokens = core.keyspace.access.tokens
        publish()
        hasChanged = false
    }

    func publish() {
        let version: UInt64 = core.keyspace.access.version
        if version == publishedVersion,
            version == 0 || core.keyspace.access.tokens.isIdentical(to: publishedTokens)
        {
            return
        }
        // A revocation changes the version, and must not wait for the interval.
        if version != publishedVersion, core.isLeader { nextProposal = .zero }
        publishedVersion = version
        hasChanged = true
        publishedTokens = core.keyspace.access.tokens
        shared.root = core.keyspace.access
    }

    /// The root replica never quiesces, so this needs no deadline.
    func propose() {
        guard nextProposal <= now else { return }
        nextProposal = now + Self.interval
        guard core.leaderHint != nil else { return }
        // Nodes write their commit index only with the next entry. Without it, one that restarts while the
        // root group has no quorum would miss the last login or revocation.
        if exchange(&hasChanged, with: false), core.isLeader {
            submitter.submitInternal(.agree(core.keyspace.agreedLevel))
        }
        if used.isEmpty { used = shared.takeUsedTokens().sorted() }
        var action: RecordTokenUse = RecordTokenUse()
        action.ids = used.suffix(Self.maxTokensPerEntry).filter {
            core.keyspace.access.tokens[$0]?.hasRecordedUse(at: wall) == false
        }
        used = used.dropLast(Self.maxTokensPerEntry)
        if !action.ids.isEmpty { submitter.submitInternal(.act(AnyAction(action))) }
    }
}
