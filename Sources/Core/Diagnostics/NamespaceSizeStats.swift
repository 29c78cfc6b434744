/// A namespace that is near its size limit, or rejects writes because of it.
package struct NamespaceSizeStats: DiagnosticCheck {
    private let name: String
    private let maxBytes: Int
    package let rejectsWrites: Bool

    package init(name: String, maxBytes: Int, rejectsWrites: Bool) {
        self.name = name
        self.maxBytes = maxBytes
        self.rejectsWrites = rejectsWrites
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [
            Finding(
                .namespaceFull, rejectsWrites ? .warning : .notice,
                "The namespace \(name) \(rejectsWrites ? "has reached" : "is near") its size limit of "
                    + "\(formatBytes(maxBytes)).", [Evidence("namespace", name)],
                effect: "At the limit it rejects writes that add data. Other namespaces are not affected.",
                next: "parley ns set \(name) --max-bytes \(2 * maxBytes)  # or delete some of its data")
        ]
    }
}
