package import CLISupport
import JSON
import ParleyClient

extension ClientOptions {
    /// Gives a user the admin role and outputs a new token for it, using the recovery token in the data
    /// directory of a running local node.
    package func recoverAdministrator(_ user: String, dataDirectory directory: String) throws(CommandFailure)
    {
        let environment = Environment.process
        var client = try client(environment.withoutCredentials, tokenFile: directory + "/recovery-token")
        let roles = jsonObject { $0.texts("roles", ["admin"]) }
        let token = jsonObject { json in
            json.field("user", user)
            json.field("name", "recovered")
        }
        let response = try withClientErrors { () throws(ClientError) in
            _ = try client.sendChecked(.json("PUT", ParleyRequest.path("/auth/users", user), roles))
            return try client.sendChecked(.json("POST", "/auth/tokens", token))
        }
        try saveToken(response, tokenFile ?? environment["PARLEY_TOKEN_FILE"], self)
    }
}
