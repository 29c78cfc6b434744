// The configuration of `parley dev`, determined before any node starts.

import CLISupport
import Diagnostics
import Glibc
import Platform

/// The nodes of a local cluster and their data directory.
struct DevPlan {
    struct Member {
        var name: String
        var port: UInt16
        var directory: String
        var dnsPort: UInt16?
        var consulPort: UInt16?
        var etcdPort: UInt16?
        var url: String { "http://127.0.0.1:\(port)" }
    }

    var directory: String
    var nodes: [Member]
    /// Additional arguments for every node.
    var extraArguments: [String]
    /// The address that all ports are bound to.
    var listenHost: String = "127.0.0.1"

    init(nodes count: Int, port: Int, directory: String, extraArguments: [String]) throws(CommandFailure) {
        guard (1...9).contains(count) else { throw .usage("--nodes \(count): it must be from 1 to 9") }
        guard port > 0, port + count - 1 <= 65535 else {
            throw .usage(
                """
                --port \(port): the nodes need \(count) consecutive ports starting at this one, all between \
                1 and 65535
                """
            )
        }
        self.directory = directory
        self.extraArguments = extraArguments
        nodes = (0..<count).map { index in
            Member(name: "n\(index + 1)", port: UInt16(port + index), directory: "\(directory)/n\(index + 1)")
        }
    }

    /// Gives the nodes consecutive ports for a further API.
    mutating func assign(_ api: WritableKeyPath<Member, UInt16?>, from port: Int, option: String)
        throws(CommandFailure)
    {
        let taken = [nodes[0].port, nodes[0].etcdPort, nodes[0].consulPort].compactMap { $0 }
        guard (1...65536 - nodes.count).contains(port) else {
            throw .usage(
                "\(option) \(port): the nodes need \(nodes.count) further consecutive ports from 1 to 65535")
        }
        if let other = taken.first(where: { abs(port - Int($0)) < nodes.count }) {
            throw .usage(
                "\(option) \(port): its ports overlap with \(other) to \(Int(other) + nodes.count - 1)")
        }
        for index in nodes.indices { nodes[index][keyPath: api] = UInt16(port + index) }
    }

    /// The value of `--cluster`.
    var cluster: String { nodes.map { "\($0.name)=\($0.url)" }.joined(separator: ",") }

    /// The arguments of a node that runs as a child process.
    func arguments(of node: Member) -> [String] {
        serveArguments(of: node) + ["--log-format", "json", "--exit-with-stdin"]
    }

    /// The shell command with which a user starts a node.
    func startCommand(of node: Member) -> String {
        "parley " + serveArguments(of: node).map(shellQuoted).joined(separator: " ")
    }

    private func serveArguments(of node: Member) -> [String] {
        let ports = [("etcd", node.etcdPort), ("consul", node.consulPort), ("dns", node.dnsPort)]
        let listeners = ports.flatMap { api, port in
            port.map { ["--listen-\(api)", "\(listenHost):\($0)"] } ?? []
        }
        return [
            "serve", "--name", node.name, "--listen", "\(listenHost):\(node.port)", "--advertise", node.url,
            "--data-dir", node.directory, "--cluster", cluster,
        ] + extraArguments + listeners
    }

    /// Creates and locks the directory, and checks that it belongs to this cluster. The lock is held until
    /// the descriptor is closed.
    func lockDirectory() throws(CommandFailure) -> Descriptor {
        let context = "cannot use \(directory)"
        let lock = try withSystemErrors(context) { () throws(SystemError) in
            try Files.createDirectory(directory)
            return try Files.open(directory + "/lock", .createOrUpdate)
        }
        guard try withSystemErrors(context, { () throws(SystemError) in try lock.lock() }) else {
            throw CommandFailure(.failure, "another parley dev uses \(directory)")
        }
        let existing = try withSystemErrors(context) { () throws(SystemError) in try readOrRecordCluster() }
        guard existing == cluster else {
            throw CommandFailure(
                .failure,
                "\(directory) holds another cluster (\(existing)); use its --nodes and --port, or another "
                    + "--data-dir"
            )
        }
        return lock
    }

    /// Returns the member list that is recorded in the data directory. If there is none yet, records this
    /// cluster's member list first.
    private func readOrRecordCluster() throws(SystemError) -> String {
        let file = try Files.open(directory + "/cluster", .createOrUpdate)
        let existing = String(decoding: try file.read(at: 0, count: Int(try file.size())), as: UTF8.self)
        guard existing.isEmpty else { return existing }
        try file.write(Array(cluster.utf8), at: 0)
        return cluster
    }

    /// Throws if a node's port is in use.
    func checkPorts() throws(CommandFailure) {
        for node in nodes {
            try check(node.port, of: node, option: "--port")
            if let port = node.dnsPort { try check(port, of: node, option: "--dns-port") }
            if let port = node.consulPort { try check(port, of: node, option: "--consul-port") }
            if let port = node.etcdPort { try check(port, of: node, option: "--etcd-port") }
        }
    }

    private func check(_ port: UInt16, of node: Member, option: String) throws(CommandFailure) {
        do throws(ListenError) {
            _ = try TCPListener(on: "\(listenHost):\(port)")
        } catch {
            throw CommandFailure(
                .failure,
                "cannot use port \(port) for node \(node.name): \(error); choose other ports with \(option)")
        }
    }
}
