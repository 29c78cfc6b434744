import Primitives
public import WAL

/// A marker file that keeps a node out of service across restarts. Only the file's presence matters, so it
/// works even if it is corrupt or the disk is too full for its text, which is meant for operators.
public enum OutOfServiceMarker {
    private static let diverged = "diverged", foreignHistory = "foreign-history"

    /// Returns why the node is out of service, or nil if there is no marker file. If the log index of a
    /// divergence can't be read, it is returned as zero.
    public static func read<D: Disk>(from directory: String, on disk: D) throws(DiskError) -> OutOfService? {
        let names = try disk.list(directory)
        guard names.contains(diverged) else {
            return names.contains(foreignHistory) ? .claimedByOtherHistory : nil
        }
        guard let file = try? disk.open(directory + "/" + diverged) else { return .diverged(at: .zero) }
        defer { disk.close(file) }
        var buffer = [UInt8](repeating: 0, count: 32)
        let count = (try? disk.read(file, at: 0, into: &buffer)) ?? 0
        let digits = buffer[..<count].dropFirst("index ".utf8.count).prefix { (48...57).contains($0) }
        return .diverged(at: LogIndex(UInt64(String(decoding: digits, as: UTF8.self)) ?? 0))
    }

    /// Creates the marker file durably. For a transient reason, writes nothing and returns false.
    public static func write<D: Disk>(
        _ reason: OutOfService, to directory: String, on disk: D
    ) throws(DiskError) -> Bool {
        var text = "This node is out of service: \(reason.reason); \(reason.advice).\n"
        let name: String
        switch reason {
        case .diverged(let index): (name, text) = (diverged, "index \(index)\n" + text)
        case .claimedByOtherHistory: name = foreignHistory
        case .foreignHistory: return false
        }
        let file = try disk.create(directory + "/" + name)
        defer { disk.close(file) }
        try disk.syncDirectory(directory)
        try disk.write(Array(text.utf8), to: file, at: 0)
        try disk.sync(file)
        return true
    }
}
