import Backups
import Curl
import NodeSettings
import Platform
import Primitives

/// Blocking requests to the peer routes, for a node that has no peer transport yet.
package struct PeerProbe: ~Copyable {
    /// The header by which a starting process recognises its own responses.
    package static var processHeader: StaticString { "Parley-Process" }
    /// How long to wait for the other node to write a checkpoint.
    private static let checkpointTimeout = Instant.TimeAmount.seconds(600)
    private static let rejection = "requires https, or rejects this node's cluster key or certificate"
    private static let noDelivery =
        "requires authentication, and does not reach this node at its member URL: start this node at "
        + "that URL, or with --token-file and a token from parley token create --join --replace"

    private var client: HTTPClient
    private var secrets: SecretClient
    private let keyring: PeerKeyring
    /// The URLs that the operator configured. The join token is sent only to these.
    private let seeds: Set<String>
    private let authorization: String?
    private let process: String

    init(_ configuration: NodeConfiguration, _ keyring: PeerKeyring, seeds: [Seed], process: String) {
        let files = configuration.tls?.clientFiles ?? ClientFiles()
        client = HTTPClient(files: files)
        secrets = SecretClient(keyring, name: configuration.name, files: files)
        (self.keyring, self.seeds, self.process) = (keyring, Set(seeds.map(\.url)), process)
        authorization = configuration.joinAuthorization()
    }

    /// Requests a node's `ClusterView`. Also asks that node to write a checkpoint if it has none that
    /// includes the log index `checkpoint`.
    mutating func view(at url: String, checkpoint: LogIndex? = nil) -> PeerProbeResult {
        let result = requestView(at: url, checkpoint: checkpoint)
        guard result == .refused(Self.rejection) else { return result }
        return obtainSecret(from: url) ?? requestView(at: url, checkpoint: checkpoint)
    }

    /// Obtains the secret that authenticates peer requests to the node at `url`. Returns nil on success, or
    /// else the reason for the failure.
    private mutating func obtainSecret(from url: String) -> PeerProbeResult? {
        switch secrets.offer(at: url) {
        case .rejected: return .refused(Self.rejection)
        case .noSecret: return .refused("has no peer secret yet")
        case .failed(let reason): return .unreachable(reason)
        case .offer(let offer):
            var hasSecret: Bool { keyring.secret?.summary.fingerprint == offer.summary.fingerprint }
            if hasSecret { return nil }
            switch secrets.request(offer, from: url, isMember: seeds.contains(url)) {
            case 404: return .notMember
            case 409: return .sameName
            default: break
            }
            let deadline = Clock.now() + .seconds(1)
            while !hasSecret, Clock.now() < deadline { CurrentThread.sleep(for: .milliseconds(10)) }
            return hasSecret ? nil : .refused(Self.noDelivery)
        }
    }

    private mutating func requestView(at url: String, checkpoint: LogIndex?) -> PeerProbeResult {
        let call: CurlRequest = viewCall(url, query: checkpoint.map { "?checkpoint=\($0)" } ?? "")
        do throws(CurlError) {
            let response = try client.perform(authorized(call, at: url))
            // An error that names no node comes from a proxy.
            guard response.status < 300 || response.field("parley-node") != nil else {
                return .unreachable("status \(response.status)")
            }
            if response.status == 403 { return .refused(Self.rejection) }
            if response.field("\(Self.processHeader)") == process { return .ownProcess }
            guard response.status < 500 else { return .unreachable("status \(response.status)") }
            return ClusterView(decoding: response.body).map { .view($0) } ?? .unsupported
        } catch {
            return .unreachable(error.reason)
        }
    }

    /// Returns nil if there is no response.
    mutating func get(_ path: String, at url: String) -> CurlResponse? {
        try? client.perform(authorized(shortCall(url + path), at: url))
    }

    private func authorized(_ call: CurlRequest, at url: String) -> CurlRequest {
        var call: CurlRequest = call
        if let authorization, seeds.contains(url) { call.headers.append(("Authorization", authorization)) }
        return call
    }

    mutating func announceReturn(of identity: String, at ownURL: String, to url: String) -> (Int, [UInt8]) {
        var call: CurlRequest = viewCall(url, query: "?\(ClusterView.returnParameter)=\(identity)")
        call.headers.append(("Parley-Peer-URL", ownURL))
        guard let response = try? client.perform(call) else { return (0, []) }
        // The member key admits this request, so its status does not show that the secret is missing.
        if offersNewerSecret(url) { _ = obtainSecret(from: url) }
        return (response.status, response.body)
    }

    private mutating func offersNewerSecret(_ url: String) -> Bool {
        guard case .offer(let offer) = secrets.offer(at: url) else { return false }
        return keyring.secret.map { offer.summary.epoch > $0.summary.epoch } ?? true
    }

    /// Downloads a checkpoint to `path` that includes everything that the node at `url` has applied so far.
    mutating func saveCheckpoint(
        from url: String, to path: String, progress: BackupProgressHandler
    ) throws(StartError) {
        // Downloading a checkpoint requires the peer secret; the join token is not enough. If the secret
        // can't be obtained, the download below fails and reports the error.
        _ = obtainSecret(from: url)
        let source = url + "/peer/snapshots/" + (try awaitCheckpoint(at: url))
        do {
            try? Files.remove(path)
            let file = try Files.open(path, .create)
            var (offset, total) = (0, 1)
            while offset < total {
                var call = call(source)
                call.headers.append(("Range", "bytes=\(offset)-"))
                let response = try client.perform(call)
                guard response.status == 206, !response.body.isEmpty,
                    let size = response.field("content-range")?.split(separator: "/").last.flatMap({ Int($0) }
                    )
                else { throw StartError.failure("status \(response.status)") }
                try file.write(response.body, at: Int64(offset))
                (offset, total) = (offset + response.body.count, size)
                progress("saved", offset, total)
            }
        } catch {
            throw .failure("can't copy \(source): \((error as? StartError)?.message ?? "\(error)")")
        }
    }

    /// Waits until the node at `url` has a recent enough checkpoint, and returns the checkpoint's name.
    private mutating func awaitCheckpoint(at url: String) throws(StartError) -> String {
        let deadline = Clock.now() + Self.checkpointTimeout
        var wanted: LogIndex?
        while Clock.now() < deadline {
            guard case .view(let view) = view(at: url, checkpoint: wanted) else {
                throw .failure("\(url) stopped responding before it had written a checkpoint")
            }
            if view.checkpointIndex >= wanted ?? view.appliedIndex {
                return "\(view.checkpointIndex)-\(view.checkpointTerm)"
            }
            if wanted != nil { CurrentThread.sleep(for: .milliseconds(50)) }
            wanted = wanted ?? view.appliedIndex
        }
        throw .failure("\(url) has not written a checkpoint within ten minutes")
    }

    private func viewCall(_ url: String, query: String) -> CurlRequest {
        shortCall(url + ClusterView.path + query)
    }

    private func shortCall(_ url: String) -> CurlRequest {
        var call: CurlRequest = call(url)
        call.connectTimeout = .seconds(1)
        call.timeout = .seconds(2)
        call.responseLimit = 1 << 20
        return call
    }

    private func call(_ url: String) -> CurlRequest {
        var call = CurlRequest("GET", url)
        call.headers = keyring.headers
        return call
    }
}
