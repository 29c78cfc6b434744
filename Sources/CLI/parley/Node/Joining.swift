import ArgumentParser
import Backups
import CLISupport
import Commands
import Glibc
import JSON
import Logging
import NodeSettings
import ParleyClient
import Platform
import Primitives

extension Serve {
    /// The options with which a node joins a running cluster, and takes its share of the replicas.
    struct Joining: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "If the data directory is empty, join the cluster that these nodes belong to, or "
                    + "rejoin it if a member already has this node's name. Peers reach this node at its "
                    + "URL in --cluster, or else at --advertise, or else at its listen address.",
                valueName: "url,…"))
        var join: String?

        @Option(
            help: ArgumentHelp(
                "The role to join with: voter (once it has caught up) or learner, which does not vote. "
                    + "A host is a learner. (default: voter; host if the node lacks its cluster's secret)",
                valueName: "part"))
        var `as`: Role?

        @Option(
            help: ArgumentHelp(
                "The member to remove once this node is a voter, such as a dead machine. That member "
                    + "may have the same name as this node.", valueName: "name"))
        var replace: String?

        @Option(
            help: ArgumentHelp(
                "A file with a token from `parley token create --join`, which only the first start needs. In "
                    + "a cluster with a secret, the node then gets its certificates from the cluster.",
                valueName: "file"))
        var tokenFile: String?

        @Flag(
            help: ArgumentHelp(
                "An orchestrator, such as the Helm chart, rewrites --cluster whenever the voters change. "
                    + "A node that lists only itself then accepts further voters."))
        var orchestrated: Bool = false

        @Option(
            help: ArgumentHelp(
                "The node's failure domains, from the largest to the smallest, such as eu-1a/m7. "
                    + "The replicas of a namespace are spread over them.", valueName: "zone"))
        var zone: String?

        enum Role: String, ExpressibleByArgument { case voter, learner, host }
    }
}

extension Serve.Joining {
    /// The URLs of `--join`; empty if it is not given.
    func urls(_ environment: Environment, _ form: NodeURLs = .literal) throws(CommandFailure) -> [String] {
        guard let join = try form.completing(try environment.value(join, "PARLEY_JOIN"), of: "--join") else {
            guard try environment.value(`as`, "PARLEY_AS") == nil,
                try environment.value(replace, "PARLEY_REPLACE") == nil
            else { throw .usage("--as and --replace need --join") }
            return []
        }
        switch Endpoint.list(join) {
        case .success(let endpoints): return endpoints.map(\.url)
        case .failure(let error): throw .usage("--join: \(error)")
        }
    }

    /// Adds the node as a member through `urls`, and initializes its data directory with the cluster's state.
    func join(
        through urls: [String], replacing old: String?, reusesURL: Bool, _ configuration: NodeConfiguration,
        _ environment: Environment, _ log: Logger
    ) throws {
        let role = try environment.value(`as`, "PARLEY_AS")
        let url: String = try configuration.peerURLForJoining()
        let key = try withStartErrors { () throws(StartError) in
            try joiningKey(in: configuration.dataDirectory)
        }
        var client = ClusterClient(
            endpoints: try environment.endpoints(urls.joined(separator: ",")), timeout: .seconds(60),
            transport: CurlTransport())
        var json = JSONWriter()
        json.beginObject()
        json.field("name", configuration.name)
        json.field("peer_url", url)
        json.field("role", role ?? .voter == .voter ? "voter" : "learner")
        if let old { json.field("replaces", old) }
        if reusesURL { json.field("reuse_url", true) }
        json.endObject()
        let response = try requestMembership(json.take(), key, &client, log)
        let body = try withClientErrors { () throws(ClientError) in try response.json() }
        guard let id = body.text("id").flatMap({ UInt64($0) }) else {
            throw CommandFailure(
                .failure, "the response of \(response.endpoint) does not contain this node's id")
        }
        let file = configuration.dataDirectory + "/joining.parley"
        var progress = ProgressReporter(every: .seconds(5)) { log.info("joining: \($0)") }
        _ = try TakeBackup.save(file, stale: false, &client, progress: progress)
        _ = try withStartErrors { () throws(StartError) in
            try joinCluster(configuration, as: id, with: file) { progress.show($0, $1, of: $2) }
        }
        for name in ["joining.parley", "joining"] { unlink(configuration.dataDirectory + "/" + name) }
    }

    /// Asks the cluster to add this node as a member. Reusing a rejected request's idempotency key would only
    /// replay the rejection, so each attempt uses the next key in a fixed sequence. After an interruption,
    /// the node repeats the sequence and so finds the key that succeeded.
    private func requestMembership(
        _ body: [UInt8], _ key: String, _ client: inout ClusterClient<CurlTransport>, _ log: Logger
    ) throws(CommandFailure) -> ParleyResponse {
        // Include a hash of the request body in the idempotency key, because an earlier start of this node
        // may have sent a different request with other flags.
        let key = key + "-" + hexadecimal(fnv1a(body), digits: 16)
        var (number, waits) = (0, 0)
        while true {
            number += 1
            var request = ParleyRequest(
                "POST", "/members",
                headers: [
                    ("Idempotency-Key", "join-\(key)-\(number)"), ("Content-Type", "application/json"),
                ],
                body: body)
            request.isIdempotent = true
            let response = try withClientErrors { () throws(ClientError) in try client.perform(request) }
            if (200..<300).contains(response.status) { return response }
            if response.header("idempotent-replayed") != nil { continue }
            let problem = Problem(response)
            if response.status == 401 || problem.code == "permission_denied" {
                log.error("a new member needs --token-file, with a token from `parley token create --join`")
            }
            // Retry if the cluster rejects the change as unsafe. The existing members may have just started,
            // or may still be catching up.
            guard problem.code == "unsafe_membership", waits < 60 else {
                throw CommandFailure(.refused(problem))
            }
            if waits == 0 { log.warning("can't join yet: \(problem.detail)") }
            waits += 1
            sleep(1)
        }
    }

    private func withClientErrors<Result>(_ body: () throws(ClientError) -> Result) throws(CommandFailure)
        -> Result
    {
        do throws(ClientError) { return try body() } catch { throw CommandFailure(error) }
    }
}
