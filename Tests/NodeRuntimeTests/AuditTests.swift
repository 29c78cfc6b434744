import API
import Glibc
import HTTP
import JSON
import Platform
import Primitives
import Store
import Synchronization
import Testing
import Watches

@testable import NodeServices
@testable import NodeSettings
@testable import ReplicaRuntime

private let api = HTTPAPI(
    settings: HTTPAPI.Settings(
        nodeName: "n1", advertisedURL: "http://n1:1", clusterName: "test", version: "0.1.0"))

private func record(_ path: String, by user: String = "zoe", _ problem: ProblemCode? = nil) -> AuditRecord {
    let request = HTTP.Request(method: .put, target: path, fields: [("host", "n1")], body: [1])
    let (plan, route) = api.planAndRoute(for: request)
    var record = AuditRecord(.of(request, plan, on: route))
    (record.principal, record.status, record.problem) = (
        Principal(user: user), problem?.status ?? 200, problem
    )
    return record
}

@Suite struct `Audit trail` {
    private let trail = AuditTrail(process: 0x10, hasFile: false)

    private func numbers(_ query: AuditQuery = AuditQuery(), after index: UInt64 = 0, limit: Int = 10)
        -> [UInt64]
    {
        trail.records(query, after: index, limit: limit).records.map(\.id.number)
    }

    @Test func `each record kind has its own cap, so rejections never evict changes`() {
        trail.record(record("/kv/a"))
        for number in 0..<6_000 {
            var record = record("/kv/a", .permissionDenied)
            record.address = "\(number)"
            trail.record(record)
        }
        #expect(trail.lastPosition == 6_001)
        #expect(numbers(limit: 2) == [1, 1_002])
        #expect(trail.dropped(AuditQuery()) == 1_001)
        #expect(trail.newest(AuditQuery(), limit: 1_000_000).count == 5_001)
    }

    @Test func `a burst of rejections from one address is collapsed into a count`() {
        func refuse(_ count: Int, at milliseconds: Int64, _ address: String = "a") {
            for _ in 0..<count {
                var record = record("/kv/a", .rateLimited)
                (record.address, record.time) = (address, WallTime(milliseconds: milliseconds))
                trail.record(record)
            }
        }
        refuse(500, at: 1_100)
        refuse(5, at: 1_900, "b")
        #expect(trail.lastPosition == 25)
        trail.flushBursts(at: WallTime(milliseconds: 1_999))
        #expect(trail.lastPosition == 25)
        trail.flushBursts(at: WallTime(milliseconds: 2_000))
        let last = trail.newest(AuditQuery(), limit: 1)[0]
        #expect(trail.lastPosition == 26 && last.suppressedCount == 479 && last.address == "a")
        refuse(21, at: 2_500)
        refuse(1, at: 3_000)
        #expect(trail.lastPosition == 26 + 20 + 1 + 1)
    }

    @Test func `requests that changed nothing are counted, and evict neither changes nor denials`() {
        trail.record(record("/kv/a"))
        trail.record(record("/kv/a", .permissionDenied))
        for _ in 0..<100 { trail.record(record("/kv/a", .preconditionFailed)) }
        trail.flushBursts(at: WallTime(milliseconds: 59_000))
        #expect(trail.lastPosition == 22)
        trail.flushBursts(at: WallTime(milliseconds: 60_000))
        #expect(trail.newest(AuditQuery(), limit: 1).map(\.suppressedCount) == [79])
        for number in 0..<5_000 { trail.record(record("/kv/a", by: "u\(number)", .preconditionFailed)) }
        #expect(numbers(limit: 3) == [1, 2, 24])
    }

    @Test func `a stop writes the counts of an unfinished period`() {
        let trail = AuditTrail(process: 0x10, hasFile: true)
        for _ in 0..<100 { trail.record(record("/kv/a", .preconditionFailed)) }
        trail.markWritten()
        #expect(trail.finish().map(\.suppressedCount) == [79])
    }

    @Test func `retained records are limited in total bytes`() {
        let long = "/kv/" + String(repeating: "k", count: 4_096)
        for _ in 0..<1_000 { trail.record(record(long)) }
        let kept = trail.newest(AuditQuery(), limit: .max)
        #expect(kept.reduce(0) { $0 + $1.request.byteCount } <= 1 << 20 && kept.count == 1_000)
        #expect(kept.first?.isAbridged == true && kept.suffix(200).allSatisfy { !$0.isAbridged })
        #expect(kept.last?.id.number == 1_000)
    }

    @Test func `changes and rejections are listed in order and can be filtered by user`() {
        for (user, problem) in [
            ("zoe", nil), ("max", .permissionDenied), ("max", nil), ("zoe", .rateLimited),
        ]
            as [(String, ProblemCode?)]
        {
            trail.record(record("/kv/a", by: user, problem))
        }
        #expect(numbers() == [1, 2, 3, 4] && numbers(after: 1, limit: 2) == [2, 3])
        #expect(trail.records(AuditQuery(), after: 1, limit: 2).isCut)
        #expect(!trail.records(AuditQuery(), after: 1, limit: 3).isCut)
        #expect(numbers(AuditQuery(user: "zoe")) == [1, 4])
        #expect(trail.newest(AuditQuery(), limit: 3).map(\.id.number) == [2, 3, 4])
        #expect(trail.newest(AuditQuery(user: "max"), limit: 1).map(\.id.number) == [3])
    }

    @Test func `a follower of the audit stream receives every record`() {
        for _ in 0..<100 { trail.record(record("/kv/a")) }
        let source = LogSource(trail, AuditQuery(), after: (0, true), .lines, api)
        #expect(source.next(limit: .max).count == 64)
        let rest = source.next(limit: .max)
        #expect(rest.count == 36 && !rest.hasMore && source.next(limit: .max).lines.isEmpty)
    }
}

@Suite struct `Audit file` {
    private let directory: TemporaryDirectory
    private let path: String

    init() throws {
        directory = try TemporaryDirectory()
        path = directory.path + "/audit"
    }

    private func lines(_ path: String) throws -> [JSONValue] {
        let file = try Files.open(path, .read)
        let text = try file.read(at: 0, count: Int(file.size()))
        return try text.split(separator: 10).map { try JSONValue(parsing: Array($0)) }
    }

    @Test func `appending resumes after a partial line, and the file is locked exclusively`() throws {
        let old = try Files.open(path, .create)
        try old.write(Array("{\"half".utf8), at: 0)
        let file = try AuditFile(AuditLog(path: path), api) { _ in }
        #expect(throws: StartError.self) { try AuditFile(AuditLog(path: path), api) { _ in } }
        file.post([record("/kv/a")])
        #expect(file.stop() == 0)
        let text = try old.read(at: 0, count: Int(old.size()))
        #expect(text.starts(with: Array("{\"half\n{\"id\"".utf8)) && text.last == 10)
        #expect(file.lost == 0)
    }

    @Test func `the file rotates at its size limit and keeps a bounded number of old files`() throws {
        let file = try AuditFile(AuditLog(path: path, maxBytes: 1_000, maxRotatedFiles: 2), api) { _ in }
        for number in 0..<40 {
            file.post([record("/kv/k\(number)")])
            // Post each record separately, because a batch is never split across files. The path is briefly
            // missing during a rotation.
            while (try? lines(path))?.last?["name"]?.string != "k\(number)" { usleep(100) }
        }
        #expect(file.stop() == 0)
        #expect(try Files.list(directory.path) == ["audit", "audit.1", "audit.2"])
        let kept = try [path + ".2", path + ".1", path].flatMap(lines).compactMap { $0["name"]?.string }
        #expect(kept == (40 - kept.count..<40).map { "k\($0)" } && kept.count > 6)
        for name in ["audit", "audit.1"] {
            #expect(try Files.open("\(directory.path)/\(name)", .read).size() <= 1_000)
        }
    }

    @Test func `the size is recounted after the file is truncated or renamed externally`() throws {
        let file = try AuditFile(AuditLog(path: path, maxBytes: 1_000), api) { _ in }
        for number in 0..<40 {
            file.post([record("/kv/k\(number)")])
            while (try? Files.open(path, .read).size()) ?? 0 == 0 { usleep(100) }
            #expect(try lines(path).map { $0["name"]?.string } == ["k\(number)"])
            #expect(number % 20 == 19 ? rename(path, path + ".old") == 0 : truncate(path, 0) == 0)
        }
        #expect(file.stop() == 0)
        #expect(try Files.list(directory.path) == ["audit.old"] && file.lost == 0)
    }

    @Test func `writes go to the renamed file while the new one cannot be opened`() throws {
        let file = try AuditFile(AuditLog(path: path), api) { _ in }
        try Files.rename(path, to: path + ".old")
        try Files.createDirectory(path)
        file.post([record("/kv/a")])
        #expect(file.stop() == 0)
        #expect(try lines(path + ".old").map { $0["name"]?.string } == ["a"] && file.lost == 0)
    }

    @Test func `the number of records lost to write failures is logged on recovery`() throws {
        let index = directory.path + "/away"
        try Files.createDirectory(index)
        let box = Reported()
        let file = try AuditFile(AuditLog(path: index + "/audit"), api) { box.add("\($0)") }
        unlink(index + "/audit")
        rmdir(index)
        file.post([record("/kv/a"), record("/kv/b")])
        while file.lost < 2 { usleep(100) }
        try Files.createDirectory(index)
        file.post([record("/kv/c")])
        #expect(file.stop() == 0)
        let told = try lines(index + "/audit")
        #expect(told.count == 2 && told[0]["lost"]?.integer == 2 && told[1]["name"]?.string == "c")
        #expect(box.texts.count == 2 && box.texts[0].contains("No such file"))
    }

    @Test func `a directory or FIFO is rejected as the audit file`() throws {
        #expect(throws: StartError.self) { try AuditFile(AuditLog(path: directory.path), api) { _ in } }
        #expect(mkfifo(path, 0o600) == 0)
        #expect(throws: StartError.self) { try AuditFile(AuditLog(path: path), api) { _ in } }
    }
}

/// Collects the messages that a thread reports.
private final class Reported: Sendable {
    private let all = Mutex<[String]>([])
    var texts: [String] { all.withLock { $0 } }
    func add(_ text: String) { all.withLock { $0.append(text) } }
}
