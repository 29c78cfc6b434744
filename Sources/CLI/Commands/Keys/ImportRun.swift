import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// Imports NDJSON lines, many per request, through any available node. A key with a lease gets its own
/// request, because the cluster applies each such key as a separate command.
struct ImportRun {
    /// The approximate maximum size of one import request's body, in bytes.
    private static let maxBatchBytes = 256 << 10
    /// The maximum line length. It is larger than the line for any value that can be stored.
    private static let maxLineBytes = 16 << 20
    /// The maximum number of failures that are reported individually.
    private static let maxReportedFailures = 20
    /// How long to retry while the cluster is unavailable.
    private static let retryTimeout = Instant.TimeAmount.seconds(30)

    var client: ClusterClient<CurlTransport>
    /// What messages count: lines, or the items of a JSON document.
    private(set) var unit = "line"
    /// The number of non-empty lines read.
    private(set) var lines = 0
    private(set) var stored = 0
    private(set) var failed = 0
    private var batch: [UInt8] = []
    private var lineNumbers: [Int] = []
    /// The first line of each item of a JSON document.
    private var itemLines: [Int] = []
    /// The bytes processed so far, and the total if known.
    private var (done, total): (Int, Int?) = (0, nil)
    private var progress = ProgressReporter()

    init(client: ClusterClient<CurlTransport>) { self.client = client }

    mutating func read(_ descriptor: Int32, _ name: String) throws(CommandFailure) {
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        /// Reads until it has enough bytes, or the input ends.
        func readChunk(while needsMore: ([UInt8]) -> Bool) throws(CommandFailure) -> [UInt8] {
            var bytes: [UInt8] = []
            while needsMore(bytes) {
                let count = try withSystemErrors("cannot read \(name)") { () throws(SystemError) in
                    try systemCall("read") { Glibc.read(descriptor, &buffer, buffer.count) }
                }
                if count == 0 { break }
                bytes += buffer[..<count]
            }
            return bytes
        }
        defer { progress.finish() }
        var chunk = try removingByteOrderMark(try readChunk(while: ImportDocument.needsMore), name)
        if ImportDocument.matches(chunk) {
            chunk += try readChunk { $0.count < ImportDocument.maxBytes }
            return try add(ImportDocument(chunk, name: name))
        }
        var status = stat()
        if fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG { total = Int(status.st_size) }
        var splitter = LineSplitter(limit: Self.maxLineBytes)
        var joiner: ObjectJoiner = ObjectJoiner(limit: Self.maxLineBytes)
        var number = 0
        while !chunk.isEmpty {
            for line in splitter.add(chunk) {
                number += 1
                for object in joiner.add(line, number: number) { try add(object.text, object.line) }
            }
            chunk = try readChunk(while: \.isEmpty)
        }
        for object in joiner.add(splitter.finish(), number: number + 1) + joiner.finish() {
            try add(object.text, object.line)
        }
        try send()
    }

    private mutating func add(_ document: ImportDocument) throws(CommandFailure) {
        unit = "item"
        itemLines = document.lines
        if let warning = document.warning { Terminal.write("parley: \(warning)\n", to: STDERR_FILENO) }
        for (number, entry) in zip(1..., document.entries) {
            switch entry {
            case .line(let line): try add(line, number)
            case .rejected(let reason):
                lines += 1
                fail(number, reason)
            }
        }
        try send()
    }

    private mutating func add(_ line: [UInt8], _ number: Int) throws(CommandFailure) {
        if line.allSatisfy({ $0 == 32 || $0 == 9 || $0 == 13 }) { return }
        lines += 1
        guard line.count < Self.maxLineBytes else {
            return fail(number, "the line exceeds the maximum size of a key and value")
        }
        // A key with a lease needs its own request. Send the earlier lines first to keep the file order,
        // because the last value of a repeated key must win.
        let needsOwnBatch = isLeased(line)
        if needsOwnBatch || batch.count + line.count > Self.maxBatchBytes { try send() }
        batch += line + [10]
        lineNumbers.append(number)
        if needsOwnBatch { try send() }
    }

    /// Whether the line's key has a TTL or a lease. Invalid JSON is left for the node to report.
    private func isLeased(_ line: [UInt8]) -> Bool {
        do throws(JSONError) {
            var reader = try JSONReader(line)
            try reader.beginObject()
            while let name = try reader.nextName() {
                if ["ttl_ms", "remaining_ms", "lease"].contains(name) { return true }
                try reader.skip()
            }
        } catch {}
        return false
    }

    private mutating func fail(_ line: Int, _ reason: String) {
        failed += 1
        guard failed <= Self.maxReportedFailures else { return }
        let rest = failed == Self.maxReportedFailures ? "; further failures are only counted" : ""
        let place: String = itemLines.isEmpty ? "" : " (line \(itemLines[line - 1]))"
        Terminal.write("parley: \(unit) \(line): \(reason)\(place)\(rest)\n", to: STDERR_FILENO)
    }

    // MARK: Sending

    private mutating func send() throws(CommandFailure) {
        guard !batch.isEmpty else { return }
        defer { (batch, lineNumbers) = ([], []) }
        let key = "import-" + hexadecimal(UInt64.random(in: 0 ... .max), digits: 16)
        let report = try sendWithRetries(key)
        done += batch.count
        stored += report.applied
        for failure in report.failures where 1...lineNumbers.count ~= failure.line {
            fail(lineNumbers[failure.line - 1], failure.reason)
        }
    }

    /// Sends the buffered lines in one request, retrying while the cluster is unavailable.
    private mutating func sendWithRetries(_ key: String) throws(CommandFailure) -> ImportReport {
        let end = Clock.now() + Self.retryTimeout
        while true {
            progress.show("imported", done, of: total)
            do throws(ClientError) {
                return try client.bulkImport(lines: batch, count: lineNumbers.count, idempotencyKey: key)
            } catch {
                if case .refused = error { throw CommandFailure(error) }
                guard Clock.now() < end else {
                    let failure = CommandFailure(error)
                    throw CommandFailure(
                        failure.code,
                        "the import failed after storing \(formatCount(stored, unit)): \(failure.message)")
                }
                usleep(200_000)
            }
        }
    }
}
