import API
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Runs the requests to issuers on threads of their own, which start with the first one.
final class IssuerRequests: EnvironmentAccess {
    /// No kind gets all threads, or all places in the queue.
    enum Kind: Equatable {
        case discovery
        case redemption(issuer: String)
    }

    private static let maxThreads: Int = 8
    private static let maxPending: Int = Store.Limits.issuers
    private static let pollInterval: Instant.TimeAmount = .milliseconds(5)

    let environment: NodeEnvironment
    private var pool: WorkerPool?
    /// `finish` returns false while the request runs.
    private var pending: [(kind: Kind, finish: () -> Bool)] = []

    init(environment: NodeEnvironment) { self.environment = environment }

    var deadline: Instant { pending.isEmpty ? .never : now + Self.pollInterval }

    func poll() {
        guard !pending.isEmpty else { return }
        for request in exchange(&pending, with: []) where !request.finish() { pending.append(request) }
    }

    func run<Value: Sendable>(
        _ kind: Kind, at issuer: Issuer, while isWanted: @escaping () -> Bool,
        _ work: @escaping @Sendable (IssuerClient) throws(Problem) -> Value,
        then completion: @escaping (Result<Value, Problem>) -> Void
    ) {
        pool = pool ?? (try? WorkerPool(named: "issuers", maxThreads: Self.maxThreads, priority: .reduced))
        guard let pool, pending.count(where: { $0.kind == kind }) < Self.maxPending else {
            return completion(.failure(Problem(.overloaded, "too many requests to issuers are in flight")))
        }
        let client: IssuerClient = IssuerClient(
            issuer: issuer, tokenFiles: configuration.issuerTokenFiles, proxy: configuration.issuerProxy)
        let task = BackgroundTask<Result<Value, Problem>>(
            on: WorkerPool(sharing: pool, tenant: "\(kind)")
        ) { isCancelled in
            if isCancelled() { return .failure(Problem(.overloaded, "the client has stopped waiting")) }
            do throws(Problem) { return .success(try work(client)) } catch { return .failure(error) }
        }
        let finish: () -> Bool = {
            if !isWanted() { task.cancel() }
            return task.result.map(completion) != nil
        }
        pending.append((kind, finish))
    }
}

/// Allows each key a burst of requests, and then one in each interval.
struct RequestPacer {
    private let interval: Instant.TimeAmount
    private let window: Instant.TimeAmount
    /// When each key has its whole burst again.
    private var refills: [String: Instant] = [:]

    init(burst: Int, interval: Instant.TimeAmount) {
        self.interval = interval
        window = interval * (burst - 1)
    }

    func allows(_ key: String, at now: Instant) -> Bool { refills[key, default: now] <= now + window }

    mutating func record(_ key: String, at now: Instant) {
        refills = refills.filter { $0.value > now }
        refills[key] = refills[key, default: now] + interval
    }
}
