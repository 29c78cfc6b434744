// The configuration of `parley dev`, determined before any node starts.

import CLISupport
import Glibc
import Platform

/// The nodes of a local cluster and their data directory.
struct DevPlan {
    struct Member {
        var name: String
        var port: UInt16
        var folder: String
        var url: String { "http://127.0.0.1:\(port)" }
    }

    var folder: String
    var nodes: [Member]
    /// Additional arguments for every node.
    var extra: [String]

    init(nodes count: Int, port: Int, folder: String, extra: [String]) throws(CommandFailure) {
        guard (1...9).contains(count) else { throw .usage("--nodes \(count): it must be from 1 to 9") }
        guard port > 0, port + count - 1 <= 65535 else {
            throw .usage("--port \(port): \(count) ports from there on must lie between 1 and 65535")
        }
        self.folder = folder
        self.extra = extra
        nodes = (0..<count).map { place in
            Member(name: "n\(place + 1)", port: UInt16(port + place), folder: "\(folder)/n\(place + 1)")
        }
    }

    /// The value of `--cluster`.
    var cluster: String { nodes.map { "\($0.name)=\($0.url)" }.joined(separator: ",") }

    /// The command line of one node.
    func arguments(of node: Member) -> [String] {
        [
            "serve", "--name", node.name, "--listen", "127.0.0.1:\(node.port)", "--advertise", node.url,
            "--data-dir", node.folder, "--cluster", cluster, "--log-format", "json", "--exit-with-stdin",
        ] + extra
    }

    /// Creates and locks the directory, and checks that it belongs to this cluster. The lock is held until
    /// the descriptor is closed.
    func claimFolder() throws(CommandFailure) -> Descriptor {
        let purpose = "cannot use \(folder)"
        let lock = try system(purpose) { () throws(SystemError) in
            try Files.makeFolder(folder)
            return try Files.open(folder + "/lock", .createOrUpdate)
        }
        guard try system(purpose, { () throws(SystemError) in try lock.lock() }) else {
            throw CommandFailure(.failure, "another parley dev uses \(folder)")
        }
        let known = try system(purpose) { () throws(SystemError) in try noteCluster() }
        guard known == cluster else {
            throw CommandFailure(
                .failure,
                "\(folder) holds another cluster (\(known)); use its --nodes and --port, or another "
                    + "--data-dir"
            )
        }
        return lock
    }

    /// Returns the cluster recorded in the directory, after recording this one if there is none.
    private func noteCluster() throws(SystemError) -> String {
        let note = try Files.open(folder + "/cluster", .createOrUpdate)
        let known = String(decoding: try note.read(at: 0, count: Int(try note.size())), as: UTF8.self)
        guard known.isEmpty else { return known }
        try note.write(Array(cluster.utf8), at: 0)
        return cluster
    }

    /// Throws if a node's port is in use.
    func checkPorts() throws(CommandFailure) {
        for node in nodes {
            do throws(ListenError) {
                _ = try TCPListener(on: "127.0.0.1:\(node.port)")
            } catch {
                throw CommandFailure(
                    .failure, "port \(node.port) of \(node.name): \(error); choose others with --port")
            }
        }
    }
}
