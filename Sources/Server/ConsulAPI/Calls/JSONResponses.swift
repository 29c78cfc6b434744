import HTTP
import JSON
import Primitives

extension Response {
    // In one declaration, Swift 6.3 would run the first closure for both.
    static let yes = json { $0.bool(true) }
    static let no = json { $0.bool(false) }

    static func json(status: Int = 200, capacity: Int = 256, _ write: (inout JSONWriter) -> Void) -> Response
    {
        var json = JSONWriter(capacity: capacity)
        write(&json)
        return Response(status: status, contentType: "application/json", body: json.take())
    }

    /// Adds the header fields of a read. The default for `contact` describes a linearizable one.
    mutating func addQueryFields(index: UInt64, contact: (isKnown: Bool, age: Int64) = (true, 0)) {
        setField("X-Consul-Index", index)
        addField("X-Consul-KnownLeader", contact.isKnown ? "true" as StaticString : "false")
        setField("X-Consul-LastContact", Int(contact.age))
    }
}

extension JSONWriter {
    mutating func object(_ name: String? = nil, _ members: (inout JSONWriter) -> Void) {
        if let name { self.name(name) }
        beginObject()
        members(&self)
        endObject()
    }

    /// Writes an array with one object for each element.
    mutating func objects<Element>(
        _ name: String? = nil, of elements: [Element], _ members: (inout JSONWriter, Element) -> Void
    ) {
        if let name { self.name(name) }
        beginArray()
        for element in elements { object { members(&$0, element) } }
        endArray()
    }

    mutating func strings(_ name: String? = nil, of texts: [String]) {
        if let name { self.name(name) }
        beginArray()
        for text in texts { string(text) }
        endArray()
    }

    mutating func null(_ name: String) {
        self.name(name)
        null()
    }
}

/// Formats the first 16 bytes as a UUID.
func uuid(_ bytes: [UInt8]) -> String {
    [0..<4, 4..<6, 6..<8, 8..<10, 10..<16].map { group in
        hexadecimal(bytes[group].reduce(0) { $0 << 8 | UInt64($1) }, digits: 2 * group.count)
    }.joined(separator: "-")
}
