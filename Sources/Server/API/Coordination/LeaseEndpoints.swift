// Lease routes, and those that look up or cancel a request.

import HTTP
import Store

extension RouteEntry {
    static let leases: [RouteEntry] = [
        route(.listLeases, .get, "/leases", .read(.leases), Parameter.freshness + [.limit, .cursor]),
        route(
            .grantLease, .post, "/leases", .of(GrantLease.self, .some),
            [.ttl, .id, .name, .meta, .onExpire, .lockDelay, .hold, .onDisconnect] + Parameter.routing
        )
        .parameter(.ttl, .init(.leaseTTL, .required))
        .parameter(.id, .init(.text(bytes: 1...Store.Limits.leaseIDBytes)))
        .parameter(.meta, .init(.text(bytes: 0...4096)))
        .errors(.alreadyExists),
        route(.getLease, .get, "/leases/{id}", .read(.leases, .some), Parameter.freshness + [.keys])
            .errors(.leaseNotFound),
        route(.revokeLease, .delete, "/leases/{id}", .of(RevokeLease.self, .some), Parameter.routing)
            .errors(.leaseNotFound),
        route(
            .renewLease, .post, "/leases/{id}/renew", .of(RenewLease.self, .some),
            [.ttl] + Parameter.routing
        )
        .parameter(.ttl, .init(.leaseTTL))
        .errors(.leaseNotFound),
        route(
            .holdLease, .get, "/leases/{id}/hold", .of(RenewLease.self, .some),
            [.onDisconnect] + Parameter.routing
        )
        .errors(.leaseNotFound),
        route(.getRequest, .get, "/requests/{id}", .authenticated, Parameter.freshness)
            .errors(.requestNotFound),
        route(.cancelRequest, .post, "/requests/{id}/cancel", .authenticated, Parameter.routing),
    ]
}
