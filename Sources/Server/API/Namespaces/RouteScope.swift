// Decides who serves a request under `/ns/NAME/`.

package import HTTP

/// The part of the cluster to which a route belongs.
package enum RouteScope: Sendable, Equatable {
    /// Each namespace has its own resource at this path.
    case namespace
    /// A probe or the metrics of a namespace's replica, which must work before the namespace does.
    case replica
    /// All namespaces share the resource, so the prefix is ignored. A client then needs only one base URL.
    case cluster
    /// The resource exists only in the default namespace. Ignoring the prefix would suggest isolation.
    case unsupported

    /// The first segments that the node serves without the route table.
    private static let reservedRoots: Set<Substring> = ["peer", "api"]
    /// The first segments whose routes all have the same scope.
    private static let uniformRoots: [Substring: RouteScope] = RouteEntry.byRoot.compactMapValues { routes in
        routes.allSatisfy { $0.scope == routes[0].scope } ? routes[0].scope : nil
    }

    /// `path` is the path within the namespace.
    package init(_ method: HTTP.Method, _ path: ArraySlice<UInt8>) {
        if path.starts(with: "/kv/".utf8) {
            self = .namespace
            return
        }
        let segments: [Substring] = Self.segments(of: path)
        let root: Substring = segments.first ?? ""
        if let scope = Self.uniformRoots[root] {
            self = scope
        } else if let routes = RouteEntry.byRoot[root] {
            if case .found(let route, _) = RouteEntry.router.match(method, Array(path)) {
                self = route.handler.entry.scope
            } else {
                self = Self.scope(ofUnrouted: segments, method, near: routes)
            }
        } else if Self.reservedRoots.contains(root) {
            self = .unsupported
        } else {
            // The namespace's own error shows the right call, which must stay in the namespace.
            self = GuessRule.foreignRoots.contains(root) ? .namespace : .cluster
        }
    }

    /// Returns the first two segments and the rest, decoded so that an unusual spelling gets the same scope.
    private static func segments(of path: ArraySlice<UInt8>) -> [Substring] {
        path.dropFirst().split(separator: UInt8(ascii: "/"), maxSplits: 2, omittingEmptySubsequences: false)
            .map { String(decoding: PercentEncoding.decode($0) ?? [], as: UTF8.self)[...] }
    }

    /// Returns the scope of the most similar route, so that its replica sends the 404, 405 or `Allow`.
    private static func scope(
        ofUnrouted path: [Substring], _ method: HTTP.Method, near routes: [RouteEntry]
    ) -> RouteScope {
        typealias Candidate = (route: RouteEntry, path: [Substring])
        func distance(_ candidate: Candidate) -> (Int, Int) {
            (candidate.route.method.isSafe == method.isSafe ? 0 : 1, abs(candidate.path.count - path.count))
        }
        let candidates: [Candidate] = routes.map { ($0, segments(of: ArraySlice($0.pattern.utf8))) }
        let second: Substring? = path.dropFirst().first
        let nearest: Candidate? = candidates.filter {
            let segment: Substring? = $0.path.dropFirst().first
            return segment == second || second != nil && segment?.hasPrefix("{") == true
        }
        .min { distance($0) < distance($1) }
        let parent: RouteScope = candidates.first { $0.path.count == 1 }?.route.scope ?? .unsupported
        // Below an unsupported path, only the paths of routes are exceptions.
        if let nearest, parent != .unsupported || nearest.path.count == path.count {
            return nearest.route.scope
        }
        // Only a probe itself is served before the namespace works.
        return parent == .replica ? .namespace : parent
    }
}

extension RouteEntry {
    /// A route that declares no scope is refused, so that it cannot silently use the default namespace.
    var scope: RouteScope { properties.scope ?? .unsupported }
}
