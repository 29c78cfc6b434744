package import JSON

/// A node's term and revision. Each node adds them to its findings, so that `/doctor` can list them all.
package struct NodePosition: Sendable {
    let name: String
    private let term, revision: UInt64

    package init(name: String, term: UInt64, revision: UInt64) {
        (self.name, self.term, self.revision) = (name, term, revision)
    }

    /// Reads a peer's report.
    package init?(report: [UInt8]) {
        guard let json = try? JSONValue(parsing: report), let name = json["node"]?.string,
            let term = json["term"]?.unsigned, let revision = json["revision"]?.unsigned
        else { return nil }
        self.init(name: name, term: term, revision: revision)
    }

    package func write(to json: inout JSONWriter) {
        json.field("term", term)
        json.field("revision", revision)
    }
}
