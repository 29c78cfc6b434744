// Commands that change one entry of a user's roles or a role's permissions.

import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Platform
import Primitives

struct GrantRole: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "grant-role", abstract: "Give a user one more role.")
    @Argument(help: "The user.") var user: String
    @Argument(help: "The role.") var role: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        try change("roles", at: ParleyRequest.path("/auth/users", user), connection) {
            $0.filter { $0.string != role } + [.string(role)]
        }
    }
}

struct RevokeRole: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "revoke-role", abstract: "Remove one of a user's roles.")
    @Argument(help: "The user.") var user: String
    @Argument(help: "The role.") var role: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        try change("roles", at: ParleyRequest.path("/auth/users", user), connection) { roles in
            guard roles.contains(.string(role)) else {
                throw CommandFailure(.notFound, "the user does not have that role")
            }
            return roles.filter { $0.string != role }
        }
    }
}

struct GrantPermission: ParsableCommand {
    enum Access: String, CaseIterable, ExpressibleByArgument { case read, write, readwrite }

    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "grant-permission", abstract: "Set a role's access to a key or prefix.")
    @Argument(help: "The role.") var role: String
    @Argument(help: "The access; reading includes watching.") var access: Access
    @Argument(help: "The key, in the default namespace.") var key: String
    @Flag(help: "Include all keys that begin with it.") var prefix: Bool = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        guard !key.contains("*"), !key.hasPrefix("kv:"), prefix || !key.isEmpty,
            try connection.client().endpoints[0].namespace == nil
        else {
            throw ValidationError("for patterns, other resources and namespaces, use role set --allow")
        }
        let resource: String = "kv:\(key)\(prefix ? "*" : "")"
        let actions: [String] =
            (access == .write ? [] : ["read", "watch"]) + (access == .read ? [] : ["write"])
        let grant: JSONValue = .object([
            .init("resource", .string(resource)), .init("actions", .array(actions.map { .string($0) })),
        ])
        try change("grants", at: ParleyRequest.path("/auth/roles", role), connection) {
            $0.filter { $0.text("resource") != resource || $0["deny"] != nil } + [grant]
        }
    }
}

private let maxAttempts: Int = 20
private let backoffStepMilliseconds: Int = 25

/// Edits a list, and starts again if another client changes it meanwhile.
private func change(
    _ field: String, at path: String, _ connection: ClientOptions, _ edit: ([JSONValue]) throws -> [JSONValue]
) throws {
    var client: ClusterClient<CurlTransport> = try connection.client()
    for attempt in 1...maxAttempts {
        let (old, tag): (JSONValue, String?) = try withClientErrors { () throws(ClientError) in
            let response: ParleyResponse = try client.sendChecked(ParleyRequest("GET", path))
            return (try response.json(), response.header("etag"))
        }
        let new: JSONValue = .object([.init(field, .array(try edit(old.items(field) ?? [])))])
        var request: ParleyRequest = .json("PUT", path, new.serialized())
        // A cluster that cannot check conditions sends no ETag. A proxy that compresses marks it as weak.
        if let tag { request.headers.append(("If-Match", String(tag.drop { $0 != "\"" }))) }
        do throws(CommandFailure) { return printWithWarning(try connection.send(request)) } catch {
            guard error.code == .preconditionFailed, attempt < maxAttempts else { throw error }
        }
        CurrentThread.sleep(for: .milliseconds(Int.random(in: 0...backoffStepMilliseconds * attempt)))
    }
}
