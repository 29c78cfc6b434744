import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// The revisions at which a revert began. Later writes are kept.
///
/// A file holds them until the revert has ended, so that a repetition of an interrupted one finds them. It is
/// local, because permissions on a prefix allow no other place than among the keys that are reverted.
struct RevertStart {
    private static let maxFileBytes: Int = 64 << 10

    /// The revision of each namespace or shard.
    let revisions: [String?: UInt64]
    let isResumed: Bool
    private let stores: [String?]
    private let fileName: String

    /// `target` names the state to return to.
    init(
        of stores: [String?], prefix: String, target: [String], client: ClusterClient<CurlTransport>
    ) throws(CommandFailure) {
        func get(_ request: ParleyRequest, in store: String?) throws(CommandFailure) -> JSONValue {
            var storeClient: ClusterClient<CurlTransport> = client.with(namespace: store)
            return try withClientErrors { () throws(ClientError) in
                try storeClient.sendChecked(request).json()
            }
        }
        // A repetition may use other endpoints, and the cluster's ID needs a permission beyond the prefix.
        let cluster: String = try get(ParleyRequest("GET", "/info"), in: nil).text("cluster") ?? ""
        let identity: [String] = [cluster, prefix] + target + stores.map { $0 ?? "default" }
        let listing: ParleyRequest = ParleyRequest(
            "GET", "/kv", query: [("prefix", prefix), ("keys", nil), ("limit", "1")])
        var current: [UInt64] = []
        for store in stores {
            guard let revision = try get(listing, in: store).number("revision") else {
                throw CommandFailure(.failure, "the response lacks the revision")
            }
            current.append(revision)
        }
        let name: String = hexadecimal(fnv1a(identity.joined(separator: "\0").utf8), digits: 16)
        let saved: [UInt64]? = try Self.read(name, count: stores.count)
        // A rebuilt cluster may be behind the saved revisions.
        let starts: [UInt64] = zip(saved ?? current, current).map { min($0, $1) }
        revisions = Dictionary(uniqueKeysWithValues: zip(stores, starts))
        isResumed = saved != nil
        fileName = name
        self.stores = stores
    }

    private static var directory: String? {
        let home: String? = Environment.process["HOME"].map { $0 + "/.local/state" }
        return (Environment.process["XDG_STATE_HOME"] ?? home).map { $0 + "/parley/reverts" }
    }

    private static func read(_ name: String, count: Int) throws(CommandFailure) -> [UInt64]? {
        guard let directory else { return nil }
        let path: String = "\(directory)/\(name)"
        guard access(cString(path), F_OK) == 0 else { return nil }
        let bytes: [UInt8] = try withSystemErrors("cannot read \(path)") { () throws(SystemError) in
            let file: Descriptor = try openInput(path)
            return try Terminal.readAll(file.number, limit: maxFileBytes) ?? []
        }
        let numbers: [UInt64] = String(decoding: bytes, as: UTF8.self).split(separator: "\n")
            .compactMap { UInt64($0) }
        guard numbers.count == count else {
            throw CommandFailure(.failure, "\(path) is damaged: delete it to begin the revert anew")
        }
        return numbers
    }

    /// Must precede the first write.
    func save() throws(CommandFailure) {
        guard let directory = Self.directory else { throw .usage("a revert needs HOME or XDG_STATE_HOME") }
        let text: String = stores.map { "\(revisions[$0] ?? 0)\n" }.joined()
        try withSystemErrors("cannot record the revert in \(directory) (XDG_STATE_HOME)") {
            () throws(SystemError) in
            try Files.createDirectory(directory)
            try PrivateFile.write(text, to: "\(directory)/\(fileName)")
            // The revert may be interrupted by a power failure.
            try Files.open("\(directory)/\(fileName)", .read).sync()
            try Files.syncDirectory(directory)
        }
    }

    /// Makes the same command a new revert.
    func remove() throws(CommandFailure) {
        guard let path = Self.directory.map({ "\($0)/\(fileName)" }), access(cString(path), F_OK) == 0 else {
            return
        }
        try withSystemErrors("cannot remove \(path)") { () throws(SystemError) in try Files.remove(path) }
    }
}
