package import JSON

/// The diagnostic report of one node.
package struct Report: Sendable, Equatable {
    /// The name of the reporting node.
    package var node: String
    /// The findings, most severe first.
    package var findings: [Finding]
    /// Explanations of what could not be checked.
    package var unknown: [String]
    /// The bytes of memory that the node uses, by category.
    package var memory: [JSONValue.Member] = []
    /// Whether the node has a cluster key. Only reports to peers state it.
    package var hasClusterKey: Bool?

    /// Sorts and deduplicates the findings.
    package init(of node: String, _ findings: [Finding], unknown: [String] = []) {
        (self.node, self.unknown) = (node, unknown)
        self.findings = Finding.ranked(findings)
    }

    /// Writes the report's fields into an open JSON object.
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
        if let hasClusterKey { json.field("has_cluster_key", hasClusterKey) }
        guard !memory.isEmpty else { return }
        json.name("memory_bytes")
        json.value(.object(memory))
    }

    /// Decodes the output of ``write(to:)``, possibly from another release. Returns nil if it is not a
    /// report.
    package init?(parsing bytes: [UInt8]) {
        guard let json = try? JSONValue(parsing: bytes), let node = json["node"]?.string,
            let findings = json["findings"]?.elements
        else { return nil }
        self.node = node
        self.findings = findings.compactMap { Finding($0) }
        unknown = json["unknown"]?.elements?.compactMap(\.string) ?? []
        memory = json["memory_bytes"]?.members ?? []
        hasClusterKey = json["has_cluster_key"]?.bool
    }
}
