import JSON

extension AsyncParley {
    /// The participants' states and their unacknowledged messages at one point in time.
    public struct GlobalSnapshot: Sendable {
        /// The JSON states by name. Participants without a state are omitted.
        public let states: [String: Value]
        /// The messages that are sent, but not yet acknowledged.
        public let messages: [InboxMessage]
        /// Whether no state or message is missing.
        public let isComplete: Bool
    }

    /// Reads all participants' states and unacknowledged messages at one point in time.
    public func globalSnapshot() async throws -> GlobalSnapshot {
        let response: ParleyResponse = try await sender.send(.idempotentPost("/state/snapshot"))
        let snapshot: RawObject = try RawObject(response.body, from: response.endpoint)
        var states: [String: Value] = [:]
        for (name, json) in try RawObject(snapshot["states"], from: response.endpoint).members {
            states[name] = try RawObject(json, from: response.endpoint).state
        }
        var messages: [InboxMessage] = []
        for (_, json) in try RawObject(snapshot["channels"], from: response.endpoint).members {
            for element in try JSONValue(parsing: json).elements ?? [] {
                let item: Fields = Fields(json: element, endpoint: response.endpoint)
                messages.append(try InboxMessage(item, recipient: item.text("to")))
            }
        }
        return GlobalSnapshot(
            states: states, messages: messages, isComplete: snapshot["complete"].elementsEqual("true".utf8))
    }
}

/// A JSON object with unparsed members, because parsing would round or reject the numbers in a state.
struct RawObject {
    private(set) var members: [(name: String, json: [UInt8])] = []

    init(_ json: [UInt8], from endpoint: Endpoint) throws(ClientError) {
        do throws(JSONError) {
            var reader: JSONReader = try JSONReader(json)
            try reader.beginObject()
            while let name = try reader.nextName() { members.append((name, try reader.raw())) }
        } catch {
            throw .malformed("\(error)", endpoint)
        }
    }

    /// Returns a member; `null` if it is missing.
    subscript(name: String) -> [UInt8] { members.first { $0.name == name }?.json ?? Array("null".utf8) }

    var state: AsyncParley.Value? {
        let state: AsyncParley.Value = AsyncParley.Value(bytes: self["state"])
        return state == "null" ? nil : state
    }
}
