// Helpers for the API tests: request builders, a store fixture and response accessors.

import API
import Clocks
import Foundation
import HTTP
import JSON
import Messaging
import Primitives
import Store
import Testing

let settings = {
    var settings = HTTPAPI.Settings(
        nodeName: "n2", advertisedURL: "http://n2.example:7070", clusterName: "test", version: "0.1.0")
    settings.memberNames = ["n1", "n2", "n3"]
    settings.algorithms = [.membership, .clock, .lease, .lock(.lock)]
    return settings
}()
let api = HTTPAPI(settings: settings)

/// A request as curl would send it.
func request(
    _ method: HTTP.Method, _ target: String, _ fields: [String: String] = [:], body: String? = nil
) -> HTTP.Request {
    var list = [(name: "Host", value: "n2.example:7070")]
    if let body { list.append((name: "Content-Length", value: String(body.utf8.count))) }
    list += fields.sorted { $0.key < $1.key }.map { (name: $0.key, value: $0.value) }
    return HTTP.Request(method: method, target: target, fields: list, body: Array((body ?? "").utf8))
}

/// The plan of a request.
func plan(
    _ method: HTTP.Method, _ target: String, _ fields: [String: String] = [:], body: String? = nil
) -> Plan {
    api.plan(for: request(method, target, fields, body: body))
}

/// Returns a request's immediate response, or nil if its plan needs to be executed.
func immediate(
    _ method: HTTP.Method, _ target: String, _ fields: [String: String] = [:], body: String? = nil
) -> HTTP.Response? {
    guard case .response(let response) = plan(method, target, fields, body: body) else { return nil }
    return response
}

func write(
    _ method: HTTP.Method, _ target: String, _ fields: [String: String] = [:], body: String? = nil
) throws -> WritePlan {
    guard case .write(let plan) = plan(method, target, fields, body: body) else {
        throw Unexpected(plan(method, target, fields, body: body))
    }
    return plan
}

func read(_ target: String, _ fields: [String: String] = [:], method: HTTP.Method = .get) throws -> ReadPlan {
    guard case .read(let plan) = plan(method, target, fields) else {
        throw Unexpected(plan(method, target, fields))
    }
    return plan
}

func local(_ target: String, _ fields: [String: String] = [:], method: HTTP.Method = .get) throws -> LocalPlan
{
    guard case .local(let plan) = plan(method, target, fields) else {
        throw Unexpected(plan(method, target, fields))
    }
    return plan
}

/// Thrown when a plan is not of the kind that the test expects.
struct Unexpected: Error, CustomStringConvertible {
    let description: String
    init(_ plan: Plan) {
        if case .response(let response) = plan {
            description = "answered \(response.status): \(response.text)"
        } else {
            description = "\(plan)"
        }
    }
}

extension HTTP.Response {
    var text: String { String(decoding: body, as: UTF8.self) }
    var json: JSONValue { (try? JSONValue(parsing: body)) ?? .null }
    var code: String? { json["code"]?.string }
    /// The lines of an NDJSON body.
    var lines: [JSONValue] {
        body.split(separator: UInt8(ascii: "\n")).map { (try? JSONValue(parsing: $0)) ?? .null }
    }
}

/// A store to which tests apply log entries.
struct Fixture {
    var keyspace = Keyspace()
    private var index: UInt64 = 0

    @discardableResult mutating func apply(
        _ operation: Store.Operation, idempotencyKey: IdempotencyKey? = nil
    ) -> Outcome {
        index += 1
        let command = Command(
            requestID: RequestID(high: 1, low: index), time: WallTime(milliseconds: Int64(index)),
            operation: operation, idempotencyKey: idempotencyKey)
        return keyspace.apply(command, index: LogIndex(index), term: Term(1))
    }

    @discardableResult mutating func put(_ key: String, _ value: String) -> Outcome {
        apply(.put(key: Array(key.utf8), value: Array(value.utf8), guard: nil, returnPrevious: false))
    }

    @discardableResult mutating func delete(_ key: String) -> Outcome {
        apply(.delete(key: Array(key.utf8), guard: nil, returnPrevious: false, mustExist: false))
    }

    /// Plans, applies and renders a write.
    mutating func answer(
        _ method: HTTP.Method, _ target: String, _ fields: [String: String] = [:], body: String? = nil
    ) throws -> HTTP.Response {
        var plan = try write(method, target, fields, body: body)
        plan = plan.fallback(in: keyspace) ?? plan
        let outcome = apply(
            plan.operation(at: keyspace.revision),
            idempotencyKey: plan.idempotencyKey)
        let response = api.render(write: plan, outcome: outcome, context: context)
        if let summary = plan.summary(of: outcome) {
            #expect(summary.status == response.status && 6 * summary.bodyBytes >= response.body.count)
        }
        return response
    }

    /// Plans and renders a read; nil if it has to wait.
    func get(
        _ target: String, _ fields: [String: String] = [:], isFinal: Bool = false
    ) throws -> HTTP.Response? {
        let plan = try read(target, fields)
        var context = context
        var answer = api.render(read: plan, keyspace: keyspace, context: context, isFinal: isFinal)
        if case .offload = answer {
            context.isOffloaded = true
            answer = api.render(read: plan, keyspace: keyspace, context: context, isFinal: isFinal)
        }
        switch answer {
        case .response(let response):
            context.defersRendering = true
            let deferred = api.render(read: plan, keyspace: keyspace, context: context, isFinal: isFinal)
            if case .pending(_, let render) = deferred {
                #expect(response.status == 200 && render().body == response.body)
            }
            return response
        case .pending(_, let render), .large(_, let render): return render()
        case .wait, .offload: return nil
        case .stream(var response, var lines):
            while let part = lines.next(atLeast: 64) { response.body += part }
            return response
        case .watch(let head, _), .lockWatch(let head, _), .service(let head, _), .topic(let head, _):
            return head
        }
    }

    /// Renders a HEAD request for a stream; nil if it wrongly starts the stream.
    func head(_ target: String) throws -> HTTP.Response? {
        let plan = try read(target, ["Accept": "text/event-stream"], method: .head)
        guard case .response(let head) = api.render(read: plan, keyspace: keyspace, context: context) else {
            return nil
        }
        return head
    }

    var context: ResponseContext {
        var context = ResponseContext(
            revision: keyspace.revision, term: Term(7),
            leader: ResponseContext.Leader(name: "n1", url: "http://n1.example:7070"))
        context.requestID = RequestID(high: 1, low: 2)
        return context
    }
}

/// Returns the OpenAPI document from the repository.
func documentOnDisk() throws -> [UInt8] {
    let path = String(#filePath).split(separator: "/").dropLast().joined(separator: "/")
    let data = try #require(FileManager.default.contents(atPath: "/\(path)/../../openapi/openapi.json"))
    return Array(data)
}
