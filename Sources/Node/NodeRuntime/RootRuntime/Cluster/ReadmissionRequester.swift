import Consensus
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store
import Synchronization

/// Lets a node without a leader ask those in `--join` whether it has expired, and for a newer peer secret.
/// All the members that it knows may have been replaced in its absence.
final class ReadmissionRequester: EnvironmentAccess {
    private static let interval: Instant.TimeAmount = .seconds(2)
    /// The known voters get their chance first.
    private static let maxLeaderSilence: Instant.TimeAmount = .seconds(10)

    /// A request that runs on a thread of its own, because it blocks.
    private final class Attempt: Sendable {
        let url: String
        let response: Mutex<(status: Int, body: [UInt8])?> = Mutex(nil)

        init(url: String) { self.url = url }
    }

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let validator: PeerValidator
    private var discovery: Discovery?
    private var attempt: Attempt?
    private var attemptCount: Int = 0
    private var nextCheck: Instant = .never

    init(core: ReplicaCore, validator: PeerValidator) {
        environment = core.environment
        self.core = core
        self.validator = validator
    }

    func begin(with discovery: Discovery) {
        self.discovery = discovery
        nextCheck = .zero
    }

    /// Needs no deadline, because gossip wakes every node that has peers.
    func advance() {
        guard nextCheck <= now else { return }
        nextCheck = now + Self.interval
        if let attempt {
            guard let (status, body) = attempt.response.withLock({ $0 }) else { return }
            self.attempt = nil
            if validator.indicatesRemoval(status, body) {
                validator.rejoinIfOffered(body, through: attempt.url)
            }
        }
        guard now - (core.raft.lastLeaderContact ?? environment.startedAt) > Self.maxLeaderSilence,
            !core.isRemoved, !environment.isStopping,
            !environment.needsRestart, let discovery, !discovery.seedURLs.isEmpty,
            !core.raft.configuration.isVoter(memberList.localID) || discovery.keyring.secret == nil
        else { return }
        let next: Attempt = Attempt(url: discovery.seedURLs[attemptCount % discovery.seedURLs.count])
        attemptCount += 1
        let identity: String = validator.identity(of: memberList.localID)
        let ownURL: String = memberList.localMember.url
        do throws(SystemError) {
            _ = try startThread(named: "discovery", owning: discovery) {
                let response: (Int, [UInt8]) = $0.announceReturn(of: identity, at: ownURL, to: next.url)
                next.response.withLock { $0 = response }
            }
            attempt = next
        } catch { report(.warning("can't contact \(next.url): \(error)")) }
    }
}
