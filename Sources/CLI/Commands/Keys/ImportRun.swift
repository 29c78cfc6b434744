import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives
import Text

/// Imports NDJSON lines, many per request, through any available node. A key with a lease, flags or a
/// condition gets its own request, because the cluster applies each such key as a separate command.
struct ImportRun {
    /// The approximate maximum size of one import request's body, in bytes.
    private static let maxBatchBytes = 256 << 10
    /// The maximum line length. It is larger than the line for any value that can be stored.
    private static let maxLineBytes = 64 << 20
    /// The maximum number of failures that are reported individually.
    private static let maxReportedFailures = 20
    /// How long to retry while the cluster is unavailable.
    private static let retryTimeout = Instant.TimeAmount.seconds(30)
    /// How long to wait for a larger share of the size limit. Shares are adjusted about once a second.
    private static let shareTimeout: Instant.TimeAmount = .seconds(5)
    private static let retryInterval: Instant.TimeAmount = .milliseconds(200)
    private static let leaseFields: Set<String> = ["ttl_ms", "remaining_ms", "lease"]
    private static let ownCommandFields: Set<String> = leaseFields.union(["consul_flags", "if_rev"])

    var client: ClusterClient<CurlTransport>
    /// What messages count: lines, or the items of a JSON document.
    private(set) var unit = "line"
    /// The number of non-empty lines read.
    private(set) var lines = 0
    private(set) var stored = 0
    private(set) var failed = 0
    /// The failed lines that may have been stored.
    private(set) var unknown: Int = 0
    /// The lines whose Consul flags are dropped, because they get a lease instead of their session.
    private(set) var lostFlags: Int = 0
    /// Whether a wait for a larger share has failed, so that later requests need not wait.
    private var isNamespaceFull: Bool = false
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
        var chunk: [UInt8] = try readChunk(while: ImportDocument.needsMore)
        if isUTF16(chunk) {
            chunk += try readChunk { $0.count < ImportDocument.maxBytes }
            guard chunk.count <= ImportDocument.maxBytes else {
                throw CommandFailure(.failure, "\(name) is too large for UTF-16: save it as UTF-8")
            }
        }
        chunk = utf8Text(chunk)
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
        let needsOwnBatch: Bool = needsOwnCommand(line)
        if needsOwnBatch, let json = try? JSONValue(parsing: line), json.number("consul_flags") ?? 0 != 0,
            json["expires"]?.bool != false, Self.leaseFields.contains(where: { json[$0] != nil })
        {
            lostFlags += 1
        }
        // Send the earlier lines first, because the last value of a repeated key must win.
        if needsOwnBatch || batch.count + line.count > Self.maxBatchBytes { try send() }
        batch += line + [10]
        lineNumbers.append(number)
        if needsOwnBatch { try send() }
    }

    /// Invalid JSON is left for the node to report.
    private func needsOwnCommand(_ line: [UInt8]) -> Bool {
        do throws(JSONError) {
            var reader = try JSONReader(line)
            try reader.beginObject()
            while let name = try reader.nextName() {
                if Self.ownCommandFields.contains(name) { return true }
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
        var attempts: ImportAttempts = ImportAttempts(lineCount: lineNumbers.count)
        try sendWithRetries(key, &attempts)
        var end: Instant = Clock.now() + Self.shareTimeout
        while attempts.isShareFull, !isNamespaceFull {
            let before: Int = attempts.failures.count
            CurrentThread.sleep(for: Self.retryInterval)
            try sendWithRetries(key, &attempts)
            if attempts.failures.count < before { end = Clock.now() + Self.shareTimeout }
            isNamespaceFull = Clock.now() >= end
        }
        done += batch.count
        stored += lineNumbers.count - attempts.failures.count
        unknown += attempts.unknown.count
        for (line, reason) in attempts.failures.sorted(by: { $0.key < $1.key }) {
            let isUnknown: Bool = attempts.unknown.contains(line)
            fail(lineNumbers[line - 1], isUnknown ? "the outcome is unknown: it may be stored" : reason)
        }
    }

    /// Sends the buffered lines in one request, retrying while the cluster is unavailable or the outcome of a
    /// line is unknown.
    private mutating func sendWithRetries(_ key: String, _ attempts: inout ImportAttempts)
        throws(CommandFailure)
    {
        let end = Clock.now() + Self.retryTimeout
        while true {
            progress.show("imported", done, of: total)
            do throws(ClientError) {
                attempts.record(
                    try client.bulkImport(lines: batch, count: lineNumbers.count, idempotencyKey: key))
                if attempts.unknown.isEmpty || Clock.now() >= end { return }
            } catch {
                if case .refused = error { throw CommandFailure(error) }
                // An idempotent request also ends as unavailable if a node has received it.
                attempts.recordLostResponse()
                guard Clock.now() < end else {
                    let failure = CommandFailure(error)
                    let count: Int = stored + lineNumbers.count - attempts.failures.count
                    throw CommandFailure(
                        failure.code,
                        "the import failed after storing \(formatCount(count, unit)), and perhaps "
                            + "\(attempts.unknown.count) more: \(failure.message)")
                }
            }
            CurrentThread.sleep(for: Self.retryInterval)
        }
    }
}
