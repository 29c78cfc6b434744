package import HTTP
package import Store

extension HTTPAPI {
    /// Whether a request's operation is `LeaseTraffic`. This parses the request, so call it only for one that
    /// would otherwise be rejected.
    package func isLeaseTraffic(_ request: HTTP.Request, in state: @autoclosure () -> Keyspace?) -> Bool {
        guard request.body.count <= LeaseTraffic.maxBytes,
            case .write(let write) = planAndRoute(for: request).plan,
            case .operation(let operation) = write.change
        else { return false }
        return LeaseTraffic.includes(operation, in: state())
    }
}
