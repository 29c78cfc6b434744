import CLISupport
import Commands
import JSON
import NodeSettings
import ParleyClient
import Primitives
import Security

/// A token from `parley token create --join`: `parley-ID-SECRET.join`, and in a cluster with a secret a dot
/// and the digits of its CA's fingerprint.
struct JoinToken: Sendable {
    /// How long a node tries to reach its cluster.
    static let timeout: Instant.TimeAmount = .seconds(60)

    private let text: String
    /// The fingerprint of the cluster's CA.
    let authority: String?

    /// Returns nil if there is no token, or another kind.
    init?(in environment: Environment) throws(CommandFailure) {
        let own: Environment = environment.without(CredentialVariable.identity, CredentialVariable.removed)
        guard let text = try own.endpoints("http://127.0.0.1:7071").first?.token else { return nil }
        let parts: [Substring] = text.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count > 1, parts[1] == "join" else { return nil }
        self.text = text
        authority = parts.count == 3 ? AuthorityChain.fingerprint("sha256:" + parts[2]) : nil
        guard parts.count == 2 || authority != nil else {
            throw .usage("the join token is truncated or mistyped")
        }
    }

    /// Asks a node to add this one. `publicKey` is the key for which this node will get its certificates.
    func join(
        through node: NodeConnection, as role: Serve.Joining.Role, replacing old: String?, publicKey: String?,
        _ configuration: NodeConfiguration, mayHaveJoined: inout Bool
    ) throws(CommandFailure) {
        var json: JSONWriter = JSONWriter()
        json.beginObject()
        json.field("name", configuration.name)
        json.field("peer_url", try configuration.peerURLForJoining())
        json.field("role", role == .voter ? "voter" : "learner")
        if let old { json.field("replaces", old) }
        if let publicKey { json.field("public_key", publicKey) }
        json.endObject()
        let wasUncertain: Bool = exchange(&mayHaveJoined, with: true)
        let (status, body): (Int, JSONValue) = try node.post("/join", json.take(), token: text)
        mayHaveJoined = wasUncertain
        guard status != 201 else { return }
        var reason: String = NodeConnection.describe(status, body, of: node.url)
        let code: String? = body["code"]?.string
        let isOwnName: Bool = code == "already_exists" && body["member"]?.string == configuration.name
        // Without a key, the cluster can't tell a repetition from another node. The next probe does.
        if isOwnName, wasUncertain, publicKey == nil { return }
        if isOwnName {
            reason += "; remove it, or use --replace with a token from parley token create --join --replace"
        }
        // The voters may have just started, or not yet have noticed that a host at this URL is dead.
        let isTemporary: Bool = code == "unsafe_membership" || code == "already_exists" && !isOwnName
        throw CommandFailure(isTemporary ? .unavailable : .failure, reason)
    }
}

extension NodeConfiguration {
    /// The URL under which this node asks to be added.
    func peerURLForJoining() throws(CommandFailure) -> String {
        guard !guessesURL || advertise != nil, let member = members.first(where: { $0.name == name }) else {
            throw .usage(
                "a node that joins and listens on all interfaces needs --advertise, the URL for its peers")
        }
        return members.count > 1 ? member.url : advertise ?? member.url
    }
}
