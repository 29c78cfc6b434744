package import Primitives

extension NodeConfiguration {
    /// Returns warnings about settings that contradict the data directory's format level or this node's URL
    /// in the member list.
    package func warnings(dataLevel: FormatLevel, memberURL: String) -> [String] {
        var warnings: [String] = []
        if dataLevel > maxFormatLevel {
            warnings.append(
                "--max-level \(maxFormatLevel) cannot lower the format level: the data directory is already "
                    + "at level \(dataLevel), so a rollback to a release below that level is not possible")
        }
        // Not an error, because a proxy may terminate TLS in front of the node.
        if tls == nil, memberURL.hasPrefix("https:") {
            warnings.append(
                "this node's member URL is \(memberURL), but it serves plain HTTP: set --tls-cert and "
                    + "--tls-key, or use an http URL, unless a proxy terminates TLS there")
        }
        return warnings
    }
}
