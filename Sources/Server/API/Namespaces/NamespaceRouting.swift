// Decides how a request under `/ns/NAME/` is passed to another node.

package import HTTP
import JSON
package import Primitives

extension HTTPAPI {
    /// The header that lists the base URLs of a namespace's replicas in a redirect.
    package static let replicasHeader: StaticString = "Parley-Replicas"

    private static let diagnosticRoots: PathRoots = PathRoots(whereAll: \.isDiagnostic)

    /// Returns the error for a request whose `Origin` is not allowed; nil if it is.
    package func originProblem(of request: HTTP.Request) -> Problem? {
        var traits = RequestTraits()
        do throws(Problem) { try origins.check(request, traits: &traits) } catch { return error }
        return nil
    }

    /// Returns the timeout of a request that has not been routed yet.
    package func timeout(of request: HTTP.Request) -> Instant.TimeAmount {
        let prefix = "timeout=".utf8
        let given = request.query.split(separator: UInt8(ascii: "&")).last { $0.starts(with: prefix) }
        let timeout = given.flatMap { parseDuration(Array($0.dropFirst(prefix.count))) }
        return min(timeout ?? settings.limits.timeout, settings.limits.maximumTimeout)
    }

    /// Whether the client has asked for a redirect rather than for its request to be relayed.
    package func prefersRedirect(_ request: HTTP.Request) -> Bool {
        guard !request.query.isEmpty, let value = (try? Query(parsing: request.query))?["redirect"]?.text
        else {
            return request.fieldText("prefer")?.contains("redirect") == true
        }
        return ["", "true", "1"].contains(value)
    }

    /// Whether a request needs a replica that keeps up with its leader.
    package func needsCurrentReplica(_ request: HTTP.Request) -> Bool {
        if Self.diagnosticRoots.contains(request) { return false }
        guard request.method.isSafe, let query = try? Query(parsing: request.query) else { return true }
        return query["consistency"]?.text != "stale" || query["max_lag"] != nil
            || query["min_revision"] != nil
    }

    /// Whether the response may take arbitrarily long, because the request waits for an event or is a stream.
    package func isLongLived(_ request: HTTP.Request) -> Bool {
        if request.fieldText("prefer")?.contains("wait") == true { return true }
        if !request.path.starts(with: "/kv/".utf8), route(of: request)?.entry.properties.holdsOpen == true {
            return true
        }
        guard !request.query.isEmpty, let query = try? Query(parsing: request.query) else { return false }
        return query["wait"] != nil || query["hold"] != nil
    }

    /// Returns for how long the response's head may wait for an event.
    package func longestWait(of request: HTTP.Request) -> Instant.TimeAmount {
        if !request.query.isEmpty, let wait = (try? Query(parsing: request.query))?["wait"] {
            return min(parseDuration(wait.value) ?? settings.limits.maximumWait, settings.limits.maximumWait)
        }
        return request.fieldText("prefer")?.contains("wait") == true ? settings.limits.maximumWait : .zero
    }

    /// Whether the response is a stream that counts as one of the client's watches.
    package func isWatch(_ request: HTTP.Request) -> Bool {
        !request.path.starts(with: "/kv/".utf8) && route(of: request)?.entry.properties.isWatch == true
    }

    /// Redirects a request to the first of a namespace's replicas. `request` has the path within the
    /// namespace, and `replicas` are base URLs that include the namespace.
    package func redirect(
        _ request: HTTP.Request, to replicas: [String], context: ResponseContext
    ) -> HTTP.Response {
        let traits = traits(of: request)
        var response = json(status: 307, revision: context.revision, traits: traits, context: context) {
            $0.beginObject()
            $0.field("detail", "this node has no replica of the namespace: follow the redirect")
            $0.field("replicas", replicas)
            $0.endObject()
        }
        let query = request.query.isEmpty ? [] : [UInt8(ascii: "?")] + request.query
        response.setField("Location", Array(replicas[0].utf8) + request.path + query)
        response.setField(Self.replicasHeader, replicas.joined(separator: ", "))
        return response
    }
}
