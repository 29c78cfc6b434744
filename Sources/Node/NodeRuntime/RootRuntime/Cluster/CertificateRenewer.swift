import Consensus
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Security
import Store
import Synchronization

/// On the leader, records the secret's CAs in the replicated state. On a host without the secret, starts a
/// renewal when its certificate is due or those CAs have changed.
final class CertificateRenewer: EnvironmentAccess {
    private static let interval: Instant.TimeAmount = .milliseconds(500)
    private static let pauses: ClosedRange<Instant.TimeAmount> =
        Instant.TimeAmount.seconds(1)...(.seconds(60))
    /// A host that has missed a rotation hears from no leader, and so gets no notice of it.
    private static let maxLeaderSilence: Instant.TimeAmount = .seconds(10)
    private static let maxSilenceAtStart: Instant.TimeAmount = .seconds(2)

    /// A renewal, which runs on a thread of its own, because it blocks.
    private final class Attempt: Sendable {
        let isFinished: Atomic<Bool> = Atomic(false)
    }

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private var attempt: Attempt?
    private var nextCheck: Instant = .zero
    private var nextAttempt: Instant = .zero
    private var pause: Instant.TimeAmount = CertificateRenewer.pauses.lowerBound
    /// The CAs for which the pause has grown.
    private var wanted: [String] = []

    init(core: ReplicaCore, submitter: CommandSubmitter) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
    }

    /// Needs no deadline, because gossip wakes every node that has peers, and the metrics sampler all others.
    func advance() {
        guard nextCheck <= now, !environment.isStopping else { return }
        nextCheck = now + Self.interval
        guard let cluster = configuration.tls?.cluster else { return }
        if let secret = cluster.secret { record(secret) } else { renew(cluster) }
    }

    private func record(_ secret: ClusterSecret) {
        guard core.isLeader, core.isReady, core.keyspace.supportsJoinTokens else { return }
        var action: RecordAuthorities = RecordAuthorities()
        action.update.trusted = secret.fingerprints
        guard
            isDue(core.keyspace.authorityRecord.trusted != action.update.trusted, for: action.update.trusted)
        else { return }
        do throws(TLSError) {
            let pem: [UInt8] = try secret.succession()
            var succession: AuthorityRecord.Succession = AuthorityRecord.Succession()
            succession.successor = action.update.trusted[0]
            succession.certificates = String(decoding: pem, as: UTF8.self)
            if !pem.isEmpty { action.update.successions = [succession] }
            submitter.submitInternal(.act(AnyAction(action)))
        } catch { report(.warning("can't record the new CA: \(error)")) }
    }

    private func renew(_ cluster: ClusterCertificate) {
        guard let renew = configuration.renewCertificate, !cluster.isRemoved,
            attempt?.isFinished.load(ordering: .acquiring) ?? true
        else { return }
        let trusted: [String] = core.keyspace.authorityRecord.trusted
        let isCutOff: Bool =
            core.raft.lastLeaderContact.map { now - $0 > Self.maxLeaderSilence }
            ?? (now - environment.startedAt > Self.maxSilenceAtStart)
        let isNeeded: Bool =
            cluster.needsRenewal(at: wall) || !trusted.isEmpty && trusted != cluster.fingerprints
            || isCutOff
        guard isDue(isNeeded, for: trusted) else { return }
        // The leader comes first, because it has the CAs that it has recorded.
        let voters: [ClusterMember] = core.keyspace.memberList.active.filter { $0.role == .voter }
        let leader: NodeID? = core.raft.leader
        let urls: [String] = (voters.filter { $0.id == leader } + voters.filter { $0.id != leader }).map(
            \.url)
        let next: Attempt = Attempt()
        do throws(SystemError) {
            _ = try startThread(named: "certificate", owning: urls) {
                renew($0)
                next.isFinished.store(true, ordering: .releasing)
            }
            attempt = next
        } catch { cluster.failure = "cannot renew the node's certificate: \(error)" }
    }

    /// Spaces the attempts out while the same need persists.
    private func isDue(_ isNeeded: Bool, for authorities: [String]) -> Bool {
        if !isNeeded || authorities != wanted {
            (wanted, nextAttempt, pause) = (authorities, .zero, Self.pauses.lowerBound)
        }
        guard isNeeded, nextAttempt <= now else { return false }
        nextAttempt = now + pause
        pause = min(pause * 2, Self.pauses.upperBound)
        return true
    }
}
