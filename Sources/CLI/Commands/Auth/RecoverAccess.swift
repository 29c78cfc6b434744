package import CLISupport
import JSON
import ParleyClient

extension ClientOptions {
    /// Gives a user the admin role and outputs a new token for it, using the recovery token in the data
    /// directory of a running local node.
    package func makeAdministrator(_ user: String, by folder: String) throws(CommandFailure) {
        let environment = Environment.process
        var others = self
        others.tokenFile = folder + "/recovery-token"
        var client = try others.client(environment.withoutCredentials)
        let right = object { $0.texts("roles", ["admin"]) }
        let token = object { json in
            json.field("user", user)
            json.field("name", "recovered")
        }
        let answer = try calling { () throws(ClientError) in
            _ = try client.succeed(.json("PUT", Call.path("/auth/users", user), right))
            return try client.succeed(.json("POST", "/auth/tokens", token))
        }
        try keep(answer, tokenFile ?? environment["PARLEY_TOKEN_FILE"], self)
    }
}
