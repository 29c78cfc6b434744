// The operations of a transaction that concern topics.

import JSON
import Primitives
import Store

/// Parses the object of a `publish` or an `advance` operation.
struct TopicStepReader {
    private let path: String
    private var names: [String: String] = [:]
    private var numbers: [String: UInt64] = [:]
    private var body: [UInt8]?

    static func publish(_ reader: inout JSONReader, at path: String) throws -> Transaction.Step {
        let fields: Self = try Self(&reader, at: path, among: ["topic", "body", "body_b64"])
        var action: Publish = Publish()
        action.topic = try fields.require(fields.names["topic"], "topic")
        action.body = try fields.require(fields.body, "body")
        guard action.body.count <= Store.Limits.messageBytes else {
            throw Problem(
                .contentTooLarge,
                "a message must be at most \(Store.Limits.messageBytes) bytes; the one in \(path) has "
                    + "\(action.body.count)")
        }
        return .topic(TopicStep(.publish(action)))
    }

    static func advance(_ reader: inout JSONReader, at path: String) throws -> Transaction.Step {
        let fields: Self = try Self(&reader, at: path, among: ["topic", "subscriber", "offset", "after"])
        var action: AcknowledgeOffset = AcknowledgeOffset()
        action.topic = try fields.require(fields.names["topic"], "topic")
        action.subscriber = try fields.require(fields.names["subscriber"], "subscriber")
        action.offset = try fields.require(fields.numbers["offset"], "offset")
        action.after = fields.numbers["after"]
        return .topic(TopicStep(.acknowledge(action)))
    }

    private init(_ reader: inout JSONReader, at path: String, among known: [String]) throws {
        self.path = path
        try reader.beginObject()
        while let name = try reader.nextField() {
            guard known.contains(name) else {
                throw Problem.unknownMember(name, under: path + ".", among: known)
            }
            switch name {
            case "body" where body == nil: body = try reader.bytes()
            case "body_b64" where body == nil: body = try reader.base64()
            case "body", "body_b64": throw Problem.invalid(path, "may have only one of body and body_b64")
            case "offset", "after":
                let (number, minimum): (Int64, Int64) = (try reader.int64(), name == "offset" ? 1 : 0)
                guard number >= minimum else {
                    throw Problem.invalid("\(path).\(name)", "must be at least \(minimum)")
                }
                numbers[name] = UInt64(number)
            default:
                let text: String = try reader.string()
                guard Store.Limits.isValidName(text) else {
                    throw Problem.invalid(
                        "\(path).\(name)",
                        "must be 1 to \(Store.Limits.nameBytes) bytes without control characters")
                }
                names[name] = text
            }
        }
    }

    private func require<Value>(_ value: Value?, _ name: String) throws(Problem) -> Value {
        guard let value else { throw Problem.invalid("\(path).\(name)", "is missing") }
        return value
    }
}
