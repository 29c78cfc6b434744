/// A namespace that is near its size limit, or rejects writes because of it.
package struct NamespaceSizeStats: DiagnosticCheck {
    private let name: String
    private let maxBytes: Int
    private let usedBytes: Int
    package let rejectsWrites: Bool

    package init(name: String, maxBytes: Int, usedBytes: Int, rejectsWrites: Bool) {
        self.name = name
        self.maxBytes = maxBytes
        self.usedBytes = usedBytes
        self.rejectsWrites = rejectsWrites
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let suggested: Int = (usedBytes / maxBytes + 2) * maxBytes
        return [
            Finding(
                .namespaceFull, rejectsWrites ? .warning : .notice,
                "The namespace \(name) \(rejectsWrites ? "has reached" : "is near") its size limit of "
                    + "\(formatBytes(maxBytes)).", [Evidence("namespace", name)],
                effect: "At the limit it rejects writes that add data. Other namespaces are not affected.",
                next: "parley ns set \(name) --max-bytes \(suggested)  # or delete some of its data")
        ]
    }
}
