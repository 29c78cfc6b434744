import Foundation
import Primitives
import Testing

@testable import Simulator
@testable import Store

/// Replays a recorded log and checks that its outcomes and state are unchanged. Encoded commands, outcomes
/// and rows are on users' disks and must keep their meaning.
///
/// `RecordedLog.txt` has one line per entry: the command in Base64, the checksum of the encoded outcome, and
/// the state's digest. `PARLEY_REWRITE=1` regenerates it from simulated client requests; do that only to add
/// missing cases.
struct RecordedLogTests {
    private static let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appending(
        path: "RecordedLog.txt")
    private static let rewrites = ProcessInfo.processInfo.environment["PARLEY_REWRITE"] == "1"

    @Test func `a recorded log still decodes and applies with the same results`() throws {
        if Self.rewrites { try write() }
        let lines = try String(contentsOf: Self.file, encoding: .utf8).split(separator: "\n")
        var keyspace = Keyspace(level: .first)
        var forms: Set<[UInt8]> = []
        for (index, line) in lines.enumerated() {
            let parts = line.split(separator: " ")
            let bytes = try #require(Base64.decode(Array(parts[0].utf8)))
            let command = try Command(decoding: bytes)
            #expect(command.encode() == bytes, "entry \(index + 1) is written otherwise: \(command)")
            forms.insert(Self.form(of: bytes))
            let reported = Self.apply(command, to: &keyspace)
            #expect(reported == parts.dropFirst().joined(separator: " "), "entry \(index + 1): \(command)")
            guard reported == parts.dropFirst().joined(separator: " ") else { return }
        }
        #expect(forms.count >= 50, "\(forms.sorted { $0.lexicographicallyPrecedes($1) })")
    }

    /// Returns the operation code, plus the family and action for coordination commands.
    private static func form(of command: [UInt8]) -> [UInt8] {
        let operation = command.dropFirst(26)
        return Array(operation.prefix(operation.first == OperationCode.coordinate.rawValue ? 3 : 1))
    }

    private static func apply(_ command: Command, to keyspace: inout Keyspace) -> String {
        let outcome = keyspace.apply(command, index: keyspace.appliedIndex.next, term: Term(1))
        return described(outcome, keyspace)
    }

    private static func described(_ outcome: Outcome, _ keyspace: Keyspace) -> String {
        var writer = ByteWriter()
        outcome.encode(into: &writer)
        return String(CRC32C.checksum(writer.take()), radix: 36) + " " + String(keyspace.digest, radix: 36)
    }

    // MARK: - Recording

    private func write() throws {
        var plan = CoordinationPlan()
        (plan.writesPerThousand, plan.maxDuration) = (1_000, .milliseconds(2_000))
        var clients = (0..<4).map { CoordinationClient(client: $0, plan: plan, seed: UInt64($0) + 1) }
        var keyspace = Keyspace(level: .first)
        var (lines, now, deadlines): ([String], Int64, [UInt64: Int64]) = ([], 1_000_000, [:])
        func apply(_ operation: Store.Operation, once: IdempotencyKey? = nil) throws -> Outcome {
            let id = RequestID(high: 7, low: UInt64(lines.count + 1))
            let command = Command(
                requestID: id, time: WallTime(milliseconds: now), operation: operation, idempotencyKey: once)
            let outcome = keyspace.apply(command, index: keyspace.appliedIndex.next, term: Term(1))
            for event in keyspace.takeNotifications() {
                switch event {
                case .armed(let number, let milliseconds): deadlines[number] = now + milliseconds
                case .disarmed(let number): deadlines[number] = nil
                default: break
                }
            }
            var line: [UInt8] = []
            Base64.encode(command.encode(), into: &line)
            lines.append(String(decoding: line, as: UTF8.self) + " " + Self.described(outcome, keyspace))
            return outcome
        }
        for round in 0..<1_000 {
            now += Int64(round * 7 % 150)
            while let (number, due) = deadlines.min(by: { ($0.value, $0.key) < ($1.value, $1.key) }),
                due <= now
            {
                deadlines[number] = nil
                _ = try apply(.coordinate(.timers(.fire(term: Term(1), [number]))))
            }
            guard let request = clients[round % 4].next() else { continue }
            let outcome = try apply(request.operation, once: request.idempotencyKey)
            clients[round % 4].record(request, .written(outcome))
        }
        for operation in Self.others { _ = try apply(operation) }
        try (lines.joined(separator: "\n") + "\n").write(to: Self.file, atomically: true, encoding: .utf8)
    }

    /// Operations that the simulated clients do not generate.
    private static var others: [Store.Operation] {
        var bounds = HistoryCommand()
        bounds.minimumRevisions = 5
        let (key, lock) = (Array("k".utf8), LockID(.lock, "l"))
        let message = NewMessage {
            ($0.body, $0.priority, $0.delay, $0.timeToLive, $0.dedupe) = ([1, 2], 9, 3, 4, "x")
        }
        return [
            .put(key: key, value: [1], guard: nil, returnPrevious: true),
            .typed("text/plain", .put(key: key, value: [2], guard: .exists, returnPrevious: true)),
            .batch([BatchPut(key: key, value: [3]), BatchPut(key: [9], value: [])], createOnly: true),
            .transaction(
                Transaction(
                    then: [
                        .enqueue(queue: "t", message), .get(key: key),
                        .put(key: key, value: [4], returnPrevious: false),
                    ])),
            .delete(key: key, guard: nil, returnPrevious: true, mustExist: false),
            .deleteRange(.prefix([9])), .compact(Revision(3)),
            .act(
                PutQueue {
                    ($0.queue, $0.settings.retention, $0.settings.order) = ("p", 16_000, .priority)
                }),
            .act(Enqueue { ($0.queue, $0.message) = ("p", message) }), .act(PurgeQueue { $0.queue = "p" }),
            .act(DeleteQueue { $0.queue = "p" }),
            .act(AcquireLock(LockRequest(lock, owner: "o"))),
            .coordinate(.history(bounds)),
            .coordinate(.abandon(RequestID(high: 7, low: 3))),
            .coordinate(.cancel(.key("none", principal: ""))),
        ]
    }
}
