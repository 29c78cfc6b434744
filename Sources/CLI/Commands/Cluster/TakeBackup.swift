package import ArgumentParser
package import CLISupport
import Glibc
import JSON
package import ParleyClient
import Platform
import Primitives

/// Creates a snapshot on a node and downloads it in chunks.
package struct TakeBackup: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "take", abstract: "Save a backup to a file (the default subcommand).")

    @Argument(help: "The output file, which appears once it is complete; - for standard output.")
    var file: String
    @Flag(help: "Back up a node's local state without a quorum; it may be out of date.")
    var stale = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    package init() {}

    package func run() throws {
        try Self.rejectTerminal(file)
        var client = try connection.client(waiting: .seconds(60))
        let saved = try Self.save(file, stale: stale, &client)
        if connection.json, !OutputFile.isStandardOutput(file) { return printResponse(saved.answer.body) }
        OutputFile.report("\(saved.size) bytes as of revision \(saved.revision)", beside: file)
    }

    package static func rejectTerminal(_ file: String) throws(CommandFailure) {
        guard Terminal.isInteractive, OutputFile.isStandardOutput(file) else { return }
        throw .usage("a backup is binary: redirect standard output, or name a file")
    }

    /// Creates a snapshot on a node and downloads it to a file, which appears once it is complete.
    package static func save(
        _ file: String, stale: Bool, _ client: inout ClusterClient<CurlTransport>,
        progress: ProgressReporter = ProgressReporter()
    ) throws -> (size: UInt64, revision: UInt64, answer: ParleyResponse) {
        var request = ParleyRequest("POST", "/snapshots", query: stale ? [("consistency", "stale")] : [])
        // Retrying is safe: at worst, the node takes the snapshot twice.
        request.isIdempotent = true
        var progress = progress
        defer { progress.finish() }
        let response = try progress.during("waiting for a snapshot") { () throws(CommandFailure) in
            try withClientErrors { () throws(ClientError) in try client.sendChecked(request) }
        }
        let json = try withClientErrors { () throws(ClientError) in try response.json() }
        guard let id = json.text("id"), let size = json.number("size"), let revision = json.number("revision")
        else {
            throw CommandFailure(
                .failure, "the response of \(response.endpoint) does not identify the snapshot")
        }
        let context = "cannot write \(Terminal.printable(file.rawBytes))"
        var output = try withSystemErrors(context) { () throws(SystemError) in try OutputFile(file) }
        var (offset, checksum) = (UInt64(0), UInt32(0))
        while offset < size {
            progress.show("saved", Int(offset), of: Int(size))
            let chunk = try downloadChunk(of: id, from: offset, at: response.endpoint, &client)
            try withSystemErrors(context) { () throws(SystemError) in try output.write(chunk) }
            checksum = CRC32C.checksum(chunk, continuing: checksum)
            offset += UInt64(chunk.count)
        }
        let expected = json.text("crc32c")
        guard expected == nil || expected == hexadecimal(UInt64(checksum), digits: 8) else {
            throw CommandFailure(.failure, "the downloaded backup failed its checksum; try again")
        }
        try withSystemErrors(context) { () throws(SystemError) in try output.finish() }
        return (size, revision, response)
    }

    /// Downloads the chunk at `offset`, retrying a few times if the node fails.
    private static func downloadChunk(
        of id: String, from offset: UInt64, at endpoint: Endpoint,
        _ client: inout ClusterClient<CurlTransport>
    ) throws(CommandFailure) -> [UInt8] {
        let range = "bytes=\(offset)-\(offset + 4 << 20 - 1)"
        var reason = ""
        for attempt in 0..<5 {
            if attempt > 0 { usleep(200_000 << attempt) }
            let request = ParleyRequest("GET", "/snapshots/\(id)", headers: [("Range", range)])
            switch client.sendWithRetries(request, to: endpoint) {
            case .answered(let response) where response.status == 206 && !response.body.isEmpty:
                return response.body
            case .answered(let response) where response.status < 500:
                throw CommandFailure(.refused(Problem(response)))
            case .answered(let response): reason = Problem(response).description
            case .failed(let text, _): reason = text
            }
        }
        throw CommandFailure(.unavailable, "\(endpoint): \(reason)")
    }
}
