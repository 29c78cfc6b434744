import Glibc

/// The system's tzdata, in `TZDIR` or `/usr/share/zoneinfo`.
package enum TimeZoneDatabase {
    /// Returns the file of a zone such as `Europe/Berlin`, or nil if there is none.
    package static func file(named name: String) -> [UInt8]? {
        // Clients choose the name. Without dots it stays in the directory, and the capital excludes
        // `localtime`, which differs between nodes.
        guard name.utf8.count <= 64, name.first?.isUppercase == true,
            name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "/_+-".contains($0)) })
        else { return nil }
        let configured = getenv("TZDIR").map { String(cString: $0) } ?? ""
        let directory = configured.isEmpty ? "/usr/share/zoneinfo" : configured
        return try? Files.open("\(directory)/\(name)", .read).read(at: 0, count: 64 << 10)
    }
}
