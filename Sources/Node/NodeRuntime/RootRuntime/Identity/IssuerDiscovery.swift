import API
import Diagnostics
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Keeps the issuers' replicated keys current. The leader fetches them periodically, and any node on demand.
final class IssuerDiscovery: EnvironmentAccess {
    private struct Status {
        let issuer: Issuer
        /// Whether the last fetch had to omit the issuer's features, because the cluster was being upgraded.
        var lacksFeatures: Bool = false
        var nextFetch: Instant = .zero
        var failure: String?
    }

    private static let refreshInterval: Instant.TimeAmount = .seconds(300)
    private static let retryInterval: Instant.TimeAmount = .seconds(10)
    private static let reviewInterval: Instant.TimeAmount = .seconds(1)
    private static let commitTimeout: Instant.TimeAmount = .seconds(5)
    private static let maxWaiting: Int = 2_048

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let requests: IssuerRequests
    private var pacer: RequestPacer = RequestPacer(burst: 3, interval: .seconds(5))
    private var statuses: [String: Status] = [:]
    /// A token endpoint can't be probed, so its failure counts until a sign-on succeeds, or for a while.
    private var signOnFailures: [String: (reason: String, until: Instant)] = [:]
    /// Has an entry for each fetch in flight.
    private var waiting: [String: [(Problem?) -> Void]] = [:]
    private var nextReview: Instant = .zero
    private var reviewedVersion: UInt64 = 0

    init(core: ReplicaCore, submitter: CommandSubmitter, requests: IssuerRequests) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
        self.requests = requests
    }

    var checks: [any DiagnosticCheck] {
        var failures: [String: String] = signOnFailures.mapValues { $0.reason }
        for (name, status) in statuses where status.failure != nil { failures[name] = status.failure }
        return failures.sorted { $0.key < $1.key }.map { IssuerStats(issuer: $0.key, failure: $0.value) }
    }

    func recordSignOn(at issuer: String, failure: String?) {
        if let failure, signOnFailures[issuer] == nil { report(.warning(failure)) }
        signOnFailures[issuer] = failure.map { (reason: $0, until: now + Self.refreshInterval) }
    }

    /// Fetches an issuer's keys, or joins the fetch in flight. Completes once this node has stored them.
    func refresh(_ issuer: Issuer, then completion: @escaping (Problem?) -> Void) {
        let name: String = issuer.name
        if let count = waiting[name]?.count, count < Self.maxWaiting {
            waiting[name]?.append(completion)
        } else if waiting[name] == nil, pacer.allows(name, at: now) {
            pacer.record(name, at: now)
            fetch(issuer, for: [completion])
        } else {
            let reason: String = statuses[name]?.failure ?? "the keys of '\(name)' have just been fetched"
            completion(Problem(.rateLimited, "the JWT's signature matches no known key, and \(reason)"))
        }
    }

    /// The loop wakes often enough without a deadline of this component.
    func review() {
        guard nextReview <= now || reviewedVersion != core.keyspace.access.version else { return }
        nextReview = now + Self.reviewInterval
        reviewedVersion = core.keyspace.access.version
        let issuers: [String: Issuer] = core.keyspace.access.identities.issuers
        statuses = statuses.filter { name, status in
            issuers[name] == status.issuer && !(status.lacksFeatures && core.keyspace.storesProviderDetails)
        }
        signOnFailures = signOnFailures.filter { issuers[$0.key] != nil && now < $0.value.until }
        for issuer in issuers.values.sorted(by: { $0.name < $1.name }) where issuer.needsDiscovery {
            let status: Status = statuses[issuer.name] ?? Status(issuer: issuer)
            // A follower repeats a failed fetch, so that its finding ends with the outage.
            if status.nextFetch <= now, waiting[issuer.name] == nil, core.isReady || status.failure != nil {
                fetch(issuer, for: [])
            }
        }
    }

    private func fetch(_ issuer: Issuer, for completions: [(Problem?) -> Void]) {
        waiting[issuer.name] = completions
        let always: () -> Bool = { true }
        requests.run(.discovery, at: issuer, while: always) { client throws(Problem) in
            try client.discover()
        } then: { [weak self] result in
            switch result {
            case .success(let found): self?.store(found, of: issuer)
            case .failure(let problem): self?.finish(issuer, problem)
            }
        }
    }

    private func store(_ found: IssuerClient.Discovery, of issuer: Issuer) {
        let lacksFeatures: Bool = !core.keyspace.storesProviderDetails
        var metadata: IssuerMetadata = found.metadata
        if lacksFeatures { metadata.features = IssuerMetadata.Features() }
        let settings: IdentitySettings = core.keyspace.access.identities
        guard settings.issuers[issuer.name] == issuer, settings.metadata[issuer.name] != metadata else {
            return finish(issuer, nil, defect: found.defect, lacksFeatures: lacksFeatures)
        }
        var action: RecordIssuerMetadata = RecordIssuerMetadata()
        action.issuer = issuer.name
        action.url = issuer.url
        action.metadata = metadata
        submitter.submit(.act(action), by: nil, deadline: now + Self.commitTimeout) { [weak self] result in
            let isStored: Bool = (try? result.get())?.output(AccessChange.self) != nil
            let detail: String = "the cluster could not store the keys of the issuer '\(issuer.name)'"
            self?.finish(
                issuer, isStored ? nil : Problem(.issuerUnavailable, detail), defect: found.defect,
                lacksFeatures: lacksFeatures)
        }
    }

    /// A defect is reported like a failure, but the stored keys are current, so waiting logins get a verdict.
    private func finish(
        _ issuer: Issuer, _ failure: Problem?, defect: Problem? = nil, lacksFeatures: Bool = false
    ) {
        let problem: Problem? = failure ?? defect
        let hadFailed: Bool = statuses[issuer.name]?.failure != nil
        if let problem, !hadFailed { report(.warning(problem.detail)) }
        if problem == nil, hadFailed { report(.notice("the issuer '\(issuer.name)' is available again")) }
        let interval: Instant.TimeAmount = problem == nil ? Self.refreshInterval : Self.retryInterval
        statuses[issuer.name] = Status(
            issuer: issuer, lacksFeatures: lacksFeatures, nextFetch: now + interval, failure: problem?.detail)
        for completion in waiting.removeValue(forKey: issuer.name) ?? [] { completion(failure) }
    }
}
