public import Primitives
public import WAL

/// The file that keeps a diverged node out of service across restarts. Its presence is what counts, so it
/// works on a full disk and when damaged; the text is for operators.
public enum DivergenceMarker {
    private static let name = "diverged"

    /// The index at which the divergence was found (zero if unreadable); nil if there is no marker.
    public static func read<D: Disk>(from directory: String, on disk: D) throws(DiskError) -> LogIndex? {
        guard try disk.list(directory).contains(name) else { return nil }
        guard let file = try? disk.open(directory + "/" + name) else { return .zero }
        defer { disk.close(file) }
        var buffer = [UInt8](repeating: 0, count: 32)
        let count = (try? disk.read(file, at: 0, into: &buffer)) ?? 0
        let digits = buffer[..<count].dropFirst("index ".utf8.count).prefix { (48...57).contains($0) }
        return LogIndex(UInt64(String(decoding: digits, as: UTF8.self)) ?? 0)
    }

    /// Creates the marker durably.
    public static func write<D: Disk>(_ index: LogIndex, to directory: String, on disk: D) throws(DiskError) {
        let file = try disk.create(directory + "/" + name)
        defer { disk.close(file) }
        try disk.syncDirectory(directory)
        let reason = OutOfService.diverged(at: index)
        let text = "index \(index)\nThis node is out of service: \(reason.reason); \(reason.advice).\n"
        try disk.write(Array(text.utf8), to: file, at: 0)
        try disk.sync(file)
    }
}
