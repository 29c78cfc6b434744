/// Finds the names that an exact lookup in lower case misses: those with capitals, and longer dotted ones.
package struct NameIndex {
    /// The most names that are kept for one suffix.
    private static let maxNames: Int = 64
    /// Bounds the memory. A missing suffix only affects resolvers with strict QNAME minimisation.
    private static let maxSuffixes: Int = 16_384

    private var spellings: [String: String] = [:]
    private var longerNames: [String: [String]] = [:]

    package init(_ names: [String]) {
        for name in names {
            let folded: String = name.lowercased()
            if folded != name { spellings[folded] = name }
            for dot in folded.indices where folded[dot] == "." && longerNames.count < Self.maxSuffixes {
                let suffix: String = String(folded[dot...].dropFirst())
                if longerNames[suffix]?.count != Self.maxNames {
                    longerNames[suffix, default: []].append(name)
                }
            }
        }
    }

    package func spelling(of name: String) -> String? { spellings[name] }

    /// Returns some of the names that end in a dot and `suffix`.
    package func names(below suffix: String) -> [String] { longerNames[suffix] ?? [] }
}
