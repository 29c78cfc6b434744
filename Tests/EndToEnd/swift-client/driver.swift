// Maps the driver protocol of ../clients/README.md to calls of the async client.

import Foundation
import ParleyClient
import Synchronization

struct Payload: Codable {
    enum CodingKeys: String, CodingKey {
        case sleep = "sleep_ms"
        case fail, large
    }

    let sleep: Int
    let fail: Bool
    var large: Int?
}

struct DriverError: Error { let reason: String }

struct Request: Sendable {
    let line: Data

    func optional<Field>(_ name: String) throws -> Field? {
        (try JSONSerialization.jsonObject(with: line) as? [String: Any])?[name] as? Field
    }

    subscript<Field>(name: String) -> Field {
        get throws {
            guard let field: Field = try optional(name) else { throw DriverError(reason: "no \(name)") }
            return field
        }
    }

    func duration(_ name: String) throws -> Duration { .milliseconds(try self[name] as Int) }

    func value(_ name: String) throws -> AsyncParley.Value {
        guard let data = Data(base64Encoded: try self[name] as String) else {
            throw DriverError(reason: "\(name) is not Base64")
        }
        return .binary(data)
    }

    func reply(_ fields: [String: Any]) throws {
        var fields = fields
        fields["id"] = try self["id"] as Int
        print(String(decoding: try JSONSerialization.data(withJSONObject: fields), as: UTF8.self))
        fflush(nil)
    }

    func emit(_ event: [String: Any]) throws { try reply(["event": event]) }

    /// Takes `stop_ms` to clean up after a cancellation.
    func stop() async throws {
        guard let milliseconds: Int = try optional("stop_ms") else { return }
        try await Task { try await Task.sleep(for: .milliseconds(milliseconds)) }.value
        try emit(["stopped": true])
    }
}

extension AsyncParley.Value {
    var base64: String { Data(bytes).base64EncodedString() }
}

func fields(of instances: [AsyncParley.ServiceInstance]) -> [String: Any] {
    let list: [[String: Any]] = instances.map {
        ["id": $0.id, "address": $0.address, "port": $0.port, "tags": $0.tags, "meta": $0.meta]
    }
    return ["instances": list]
}

final class Driver: Sendable {
    private let parley: AsyncParley
    private let tasks = Mutex<[Int: Task<Void, any Error>]>([:])
    private let locks = Mutex<[Int: AsyncParley.Lock]>([:])

    init() throws { parley = try AsyncParley() }

    func start(_ request: Request) throws {
        let id: Int = try request["id"]
        let task = Task {
            do {
                try request.reply(["result": await call(request)])
            } catch is CancellationError {
                try request.reply(["result": [String: Int]()])
            } catch {
                try request.reply(["error": code(of: error), "message": "\(error)"])
            }
        }
        tasks.withLock { $0[id] = task }
    }

    private func code(of error: any Error) -> String {
        switch error {
        case ClientError.refused(let problem): problem.code
        case ClientError.unavailable: "unavailable"
        case ClientError.unknownOutcome: "outcome_unknown"
        case is AsyncParley.LostError: "lost"
        case is AsyncParley.GapError, is AsyncParley.InboxGapError: "gap"
        default: "\(type(of: error))"
        }
    }

    private func call(_ request: Request) async throws -> [String: Any] {
        switch try request["op"] as String {
        case "put":
            let lock = try request.optional("under").flatMap { (id: Int) in locks.withLock { $0[id] } }
            let revision = try await (lock?.fenced ?? parley).put(
                request["key"], request.value("value"), ifRevision: request.optional("if_revision"),
                lease: request.optional("lease"))
            return ["revision": revision]
        case "get":
            guard let entry = try await parley.get(request["key"]) else { break }
            return ["value": entry.value.base64, "revision": entry.revision]
        case "delete": try await parley.delete(request["key"])
        case "increment": return ["number": try await parley.increment(request["key"])]
        case "list":
            var keys: [String] = []
            for try await entry in parley.list(prefix: try request["prefix"]) { keys.append(entry.key) }
            return ["keys": keys]
        case "swap":
            let result = try await parley.transaction(
                if: [.value(request["key"], equals: request.value("old"))],
                then: [.put(request["key"], request.value("new"))])
            return ["succeeded": result.succeeded]
        case "send": try await parley.send(request.value("body"), to: request["queue"])
        case "receive":
            guard
                let message = try await parley.receive(
                    from: request["queue"], wait: request.duration("wait_ms"))
            else { break }
            try await parley.acknowledge(message)
            return ["body": message.body.base64]
        case "publish":
            return ["offset": try await parley.publish(request.value("body"), to: request["topic"])]
        case "request":
            let reply: AsyncParley.Value? = try await parley.request(
                request.value("body"), to: request["topic"], wait: request.duration("wait_ms"))
            if let reply { return ["reply": reply.base64] }
        case "send_messages":
            let (recipient, bodies): (String, [String]) = try (request["to"], request["texts"])
            return ["ids": try await parley.sendMessages(bodies.map { .init(.text($0), to: recipient) })]
        case "add_task":
            struct NewTask: Decodable { let payload: Payload }
            let task = try JSONDecoder().decode(NewTask.self, from: request.line)
            return ["task": try await parley.addTask(request["kind"], payload: task.payload)]
        case "discover":
            return fields(of: try await parley.discover(request["service"], tags: request["tags"]))
        case "stop":
            let target: Int = try request["target"]
            tasks.withLock { $0[target] }?.cancel()
        default: try await runUntilStopped(request)
        }
        return [:]
    }

    private func runUntilStopped(_ request: Request) async throws {
        let id: Int = try request["id"]
        @Sendable func hold(_ lock: AsyncParley.Lock) async throws {
            locks.withLock { $0[id] = lock }
            try request.emit(["token": lock.token])
            do { try await Task.sleep(for: .seconds(3_600)) } catch {
                try await request.stop()
                throw error
            }
        }
        switch try request["op"] as String {
        case "watch":
            for try await change in try parley.watch(
                prefix: request["prefix"], from: request.optional("from"))
            {
                var event: [String: Any] = ["key": change.key, "revision": change.revision]
                event["type"] = change.entry == nil ? "delete" : "put"
                event["value"] = change.entry?.value.base64
                try request.emit(event)
            }
        case "mirror":
            for try await snapshot in parley.mirror(prefix: try request["prefix"]) {
                let items = snapshot.entries.map { ($0.key, $0.value.base64) }
                try request.emit(["items": Dictionary(uniqueKeysWithValues: items)])
            }
        case "subscribe":
            for try await message in try parley.subscribe(to: request["topic"], as: request["subscriber"]) {
                if message.isRequest { try await parley.reply(to: message, with: message.body) }
                if try request["ack"] { try await parley.acknowledge(message) }
                try request.emit(["offset": message.offset, "body": message.body.base64])
            }
        case "participate": try await participate(request)
        case "lease":
            try await parley.withLease(ttl: request.duration("ttl_ms")) { lease in
                try request.emit(["lease": lease.id])
                try await Task.sleep(for: .seconds(3_600))
            }
        case "lock": try await parley.withLock(request["name"], ttl: request.duration("ttl_ms"), hold)
        case "elect":
            try await parley.withLeadership(
                of: request["name"], as: request["candidate"], ttl: request.duration("ttl_ms"), hold)
        case "register":
            let instance = try AsyncParley.ServiceInstance(
                request["service"], address: request["address"], port: request["port"], tags: request["tags"],
                meta: request["meta"])
            try await parley.withRegistration(of: instance, ttl: request.duration("ttl_ms")) {
                try request.emit([:])
                try await Task.sleep(for: .seconds(3_600))
            }
        case "follow":
            for try await instances in try parley.follow(request["service"], tags: request["tags"]) {
                try request.emit(fields(of: instances))
            }
        case "work":
            let slots: Int = try request.optional("slots") ?? 1
            try await parley.work(on: [request["kind"]], as: request["worker"], concurrency: slots) { task in
                try request.emit(["started": task.id])
                let payload = try task.payload.decode(Payload.self)
                do { try await Task.sleep(for: .milliseconds(payload.sleep)) } catch {
                    try request.emit(["cancelled": task.id])
                    try await request.stop()
                    throw error
                }
                if payload.fail { throw DriverError(reason: "the payload asks for a failure") }
                return try payload.large == nil ? .json(1) : .json(String(repeating: "x", count: 200_000))
            }
        case let other: throw DriverError(reason: "unknown operation \(other)")
        }
    }

    private func participate(_ request: Request) async throws {
        try await parley.withParticipant(request["name"], ttl: request.duration("ttl_ms")) { participant in
            var count: Int = try await participant.state()?.decode() ?? 0
            try request.emit([:])
            for try await message in participant.inbox() {
                if let next: String = try request.optional("forward") {
                    count += 1
                    try await participant.step(
                        take: [message], state: .json(count), send: [.init(message.body, to: next)],
                        then: [.increment("steps/\(participant.name)")])
                } else if try request["ack"] {
                    try await participant.acknowledge(message)
                }
                try request.emit(["message": message.id, "body": message.body.base64])
            }
        }
    }
}

let driver = try Driver()
// `readLine` would hold the lock of standard input, for which `fflush(nil)` waits.
var input = Data()
while case let chunk = FileHandle.standardInput.availableData, !chunk.isEmpty {
    let lines = (input + chunk).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    for line in lines.dropLast() { try driver.start(Request(line: Data(line))) }
    input = Data(lines.last ?? Data())
}
