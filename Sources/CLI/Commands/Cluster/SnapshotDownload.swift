import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// A snapshot that a node has created for a backup.
struct SnapshotDownload {
    /// The snapshot can't be downloaded any more, but a new one may be.
    private struct Interruption: Error {
        let failure: CommandFailure
    }

    private static let maxSnapshots: Int = 10
    private static let backoffStepMilliseconds: Int = 500

    let size: UInt64, revision: UInt64
    /// The node's description of the snapshot.
    let response: ParleyResponse
    private let id: String, checksum: String?

    /// Downloads a snapshot of the store that the client's endpoints address.
    ///
    /// A snapshot disappears when its replica moves, its node stops or newer ones replace it. Output can't be
    /// taken back, so it begins only when the whole snapshot has been spooled; until then the download can
    /// start over. Without space for a spool, the snapshot is passed on as it arrives.
    static func fetch(
        stale: Bool, spoolingIn directory: String?, _ client: inout ClusterClient<CurlTransport>,
        _ progress: inout ProgressReporter, validate: () throws -> Void = {},
        begin: (_ size: Int) throws -> Void = { _ in }, write: ([UInt8]) throws -> Void
    ) throws -> SnapshotDownload {
        var attempts: Int = 0
        while true {
            attempts += 1
            let snapshot: SnapshotDownload = try SnapshotDownload(stale: stale, &client, &progress)
            try validate()
            let size: Int = Int(clamping: snapshot.size)
            let spool: SnapshotSpool? = directory.flatMap { SnapshotSpool(for: size, in: $0) }
            var hasBegun: Bool = false
            func emit(_ chunk: [UInt8]) throws {
                if !hasBegun { try begin(size) }
                hasBegun = true
                try write(chunk)
            }
            do {
                try snapshot.download(&client, &progress) { chunk in
                    if let spool { try spool.append(chunk) } else { try emit(chunk) }
                }
            } catch let interruption as Interruption {
                if !hasBegun, attempts < maxSnapshots {
                    // Nodes that join together would keep replacing each other's snapshots.
                    let pause: Int = Int.random(in: 0...backoffStepMilliseconds * attempts)
                    CurrentThread.sleep(for: .milliseconds(pause))
                    continue
                }
                var failure: CommandFailure = interruption.failure
                if hasBegun, let directory {
                    failure.message +=
                        "; the download could start over if \(directory) had space for a temporary file"
                }
                throw failure
            }
            try spool?.forEachChunk(emit)
            return snapshot
        }
    }

    /// Creates a snapshot.
    private init(
        stale: Bool, _ client: inout ClusterClient<CurlTransport>, _ progress: inout ProgressReporter
    ) throws {
        var request = ParleyRequest("POST", "/snapshots", query: stale ? [("consistency", "stale")] : [])
        // Retrying is safe: at worst, the node takes the snapshot twice.
        request.isIdempotent = true
        let response = try progress.during("waiting for a snapshot") { () throws(CommandFailure) in
            try withClientErrors { () throws(ClientError) in try client.sendChecked(request) }
        }
        let json = try withClientErrors { () throws(ClientError) in try response.json() }
        guard let id = json.text("id"), let size = json.number("size"), let revision = json.number("revision")
        else {
            throw CommandFailure(
                .failure, "the response of \(response.endpoint) does not identify the snapshot")
        }
        (self.id, self.size, self.revision, self.response) = (id, size, revision, response)
        checksum = json.text("crc32c")
    }

    /// Downloads the snapshot in chunks, and verifies its checksum.
    private func download(
        _ client: inout ClusterClient<CurlTransport>, _ progress: inout ProgressReporter,
        write: ([UInt8]) throws -> Void
    ) throws {
        var (offset, actual) = (UInt64(0), UInt32(0))
        while offset < size {
            progress.show("saved", Int(offset), of: Int(size))
            let chunk = try downloadChunk(from: offset, &client)
            try write(chunk)
            actual = CRC32C.checksum(chunk, continuing: actual)
            offset += UInt64(chunk.count)
        }
        guard checksum == nil || checksum == hexadecimal(UInt64(actual), digits: 8) else {
            // A relay may have switched to a replica whose snapshot has the same ID.
            throw Interruption(
                failure: CommandFailure(.failure, "the downloaded backup failed its checksum; try again"))
        }
    }

    /// Downloads the chunk at `offset`, retrying a few times if the node fails.
    private func downloadChunk(
        from offset: UInt64, _ client: inout ClusterClient<CurlTransport>
    ) throws -> [UInt8] {
        let (range, endpoint) = ("bytes=\(offset)-\(offset + 4 << 20 - 1)", response.endpoint)
        var reason = ""
        for attempt in 0..<5 {
            if attempt > 0 { usleep(200_000 << attempt) }
            let request = ParleyRequest("GET", "/snapshots/\(id)", headers: [("Range", range)])
            switch client.sendWithRetries(request, to: endpoint) {
            case .answered(let response) where response.status == 206 && !response.body.isEmpty:
                return response.body
            case .answered(let response) where response.status < 500:
                let failure: CommandFailure = CommandFailure(.refused(Problem(response)))
                if [404, 416].contains(response.status) { throw Interruption(failure: failure) }
                throw failure
            case .answered(let response): reason = Problem(response).description
            case .failed(let text, _): reason = text
            }
        }
        throw Interruption(failure: CommandFailure(.unavailable, "\(endpoint): \(reason)"))
    }
}
