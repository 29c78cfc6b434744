package import JSON

/// What is wrong, as one node has found it out.
package struct Report: Sendable, Equatable {
    /// Whose report it is.
    package var node: String
    /// What was found, the most harmful first.
    package var findings: [Finding]
    /// What could not be learnt, in sentences.
    package var unknown: [String]
    /// The bytes of memory that the node uses, by category.
    package var memory: [JSONValue.Member] = []

    /// Puts findings in their order.
    package init(of node: String, _ findings: [Finding], unknown: [String] = []) {
        (self.node, self.unknown) = (node, unknown)
        self.findings = Finding.ranked(findings)
    }

    /// Writes its members into an object.
    package func write(to json: inout JSONWriter) {
        json.field("node", node)
        json.name("findings")
        json.beginArray()
        for finding in findings { finding.write(to: &json) }
        json.endArray()
        json.name("unknown")
        json.beginArray()
        for text in unknown { json.string(text) }
        json.endArray()
        guard !memory.isEmpty else { return }
        json.name("memory_bytes")
        json.value(.object(memory))
    }

    /// Reads what ``write(to:)`` wrote, perhaps that of another release; nil if it is something else.
    package init?(parsing bytes: [UInt8]) {
        guard let json = try? JSONValue(parsing: bytes), let node = json["node"]?.string,
            let findings = json["findings"]?.elements
        else { return nil }
        self.node = node
        self.findings = findings.compactMap { Finding($0) }
        unknown = json["unknown"]?.elements?.compactMap(\.string) ?? []
        memory = json["memory_bytes"]?.members ?? []
    }
}
