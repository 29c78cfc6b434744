import Curl
import Links
import Platform
import Primitives

/// Blocking requests to the peer routes, for a node that has no peer transport yet.
struct PeerProbe: ~Copyable {
    /// The header by which a starting process recognises its own responses.
    static var processHeader: StaticString { "Parley-Process" }
    /// How long a node may take to write a checkpoint.
    private static let checkpointTimeout = Instant.Span.seconds(600)

    private var client: HTTPClient
    private let proof: String?
    private let process: String

    init(_ configuration: NodeConfiguration, process: String) {
        client = HTTPClient(files: configuration.tls?.clientFiles ?? ClientFiles())
        proof = configuration.clusterKeys.first?.proof
        self.process = process
    }

    /// Asks a node for its view, and to write a checkpoint if it has none that reaches `checkpoint`.
    mutating func view(at url: String, checkpoint: LogIndex? = nil) -> ProbeResult {
        var call = call(url + ClusterView.path + (checkpoint.map { "?checkpoint=\($0)" } ?? ""))
        (call.connectTimeout, call.timeout, call.responseLimit) = (.seconds(1), .seconds(2), 1 << 20)
        do throws(CurlError) {
            let response = try client.perform(call)
            if response.field("\(Self.processHeader)") == process { return .ownProcess }
            guard response.status < 500 else { return .unreachable("status \(response.status)") }
            return ClusterView(decoding: response.body).map { .view($0) } ?? .unsupported
        } catch {
            return .unreachable(error.reason)
        }
    }

    /// Saves a checkpoint that holds everything that the node at `url` has applied by now.
    mutating func saveCheckpoint(
        from url: String, to path: String, progress: BackupListener
    ) throws(StartError) {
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
            throw .failure("can't copy \(source): \((error as? StartError)?.line ?? "\(error)")")
        }
    }

    /// Returns the name of the checkpoint.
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

    private func call(_ url: String) -> HTTPCall {
        var call = HTTPCall("GET", url)
        if let proof { call.headers.append((Gate.proofHeader, proof)) }
        return call
    }
}
