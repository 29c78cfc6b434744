package import ArgumentParser
package import CLISupport
import Glibc
import JSON
package import ParleyClient
import Platform
import Primitives

/// Has a node write a backup, and fetches it piece by piece.
package struct TakeBackup: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "take", abstract: "Save everything in one file (also without the word take).")

    @Argument(help: "The file, which gets its name when it is whole; - for standard output.")
    var file: String
    @Flag(help: "Take what a node has, though nobody can say whether it is the newest: without a quorum.")
    var stale = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    package init() {}

    package func run() throws {
        try Self.rejectTerminal(file)
        var client = try connection.client(waiting: .seconds(60))
        let saved = try Self.save(file, stale: stale, &client)
        if connection.json, !OutputFile.isStandardOutput(file) { return printAnswer(saved.answer.body) }
        OutputFile.report("\(saved.size) bytes as of revision \(saved.revision)", beside: file)
    }

    package static func rejectTerminal(_ file: String) throws(CommandFailure) {
        guard Terminal.isInteractive, OutputFile.isStandardOutput(file) else { return }
        throw .usage("a backup is binary: redirect standard output, or name a file")
    }

    /// Has a node write a backup, and brings it into a file, which gets its name when it is whole.
    package static func save(
        _ file: String, stale: Bool, _ client: inout ClusterClient<CurlTransport>,
        telling progress: Progress = Progress()
    ) throws -> (size: UInt64, revision: UInt64, answer: Answer) {
        var make = Call("POST", "/snapshots", query: stale ? [("consistency", "stale")] : [])
        // The newest one is taken twice, at worst.
        make.mayRepeat = true
        var progress = progress
        defer { progress.end() }
        let answer = try progress.during("waiting for a snapshot") { () throws(CommandFailure) in
            try calling { () throws(ClientError) in try client.succeed(make) }
        }
        let json = try calling { () throws(ClientError) in try answer.json() }
        guard let id = json.text("id"), let size = json.number("size"), let revision = json.number("revision")
        else { throw CommandFailure(.failure, "\(answer.endpoint) did not say which snapshot it has made") }
        let purpose = "cannot write \(Terminal.printable(file.rawBytes))"
        var output = try system(purpose) { () throws(SystemError) in try OutputFile(file) }
        var (offset, checksum) = (UInt64(0), UInt32(0))
        while offset < size {
            progress.show("saved", Int(offset), of: Int(size))
            let piece = try piece(of: id, from: offset, at: answer.endpoint, &client)
            try system(purpose) { () throws(SystemError) in try output.write(piece) }
            checksum = CRC32C.checksum(piece, continuing: checksum)
            offset += UInt64(piece.count)
        }
        let wanted = json.text("crc32c")
        guard wanted == nil || wanted == hexadecimal(UInt64(checksum), digits: 8) else {
            throw CommandFailure(.failure, "the downloaded backup failed its checksum; try again")
        }
        try system(purpose) { () throws(SystemError) in try output.finish() }
        return (size, revision, answer)
    }

    /// The next bytes; a node that fails is asked again for a while, and goes on where it was.
    private static func piece(
        of id: String, from offset: UInt64, at endpoint: Endpoint,
        _ client: inout ClusterClient<CurlTransport>
    ) throws(CommandFailure) -> [UInt8] {
        let range = "bytes=\(offset)-\(offset + 4 << 20 - 1)"
        var reason = ""
        for attempt in 0..<5 {
            if attempt > 0 { usleep(200_000 << attempt) }
            let call = Call("GET", "/snapshots/\(id)", fields: [("Range", range)])
            switch client.askWithRetries(call, at: endpoint) {
            case .answered(let answer) where answer.status == 206 && !answer.body.isEmpty: return answer.body
            case .answered(let answer) where answer.status < 500:
                throw CommandFailure(.refused(Problem(answer)))
            case .answered(let answer): reason = Problem(answer).description
            case .failed(let text, _): reason = text
            }
        }
        throw CommandFailure(.unavailable, "\(endpoint): \(reason)")
    }
}
