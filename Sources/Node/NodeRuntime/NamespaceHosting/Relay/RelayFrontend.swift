import API
import Admission
import HTTP
import NodeServices
import Primitives
import ReplicaRuntime
import Store

/// Describes a request that no replica on this node serves. Its replica checks the permissions.
struct UnroutedCall: CallDescription {
    let request: Request
    let handle: RequestHandle
    let ticket: Ticket
    let api: HTTPAPI
    let relayedNamespace: String?
    let relayRequirement: Requirement?
    /// Gets the request as it must be passed on.
    let proceed: (Request) -> Void

    var credentials: Credentials { api.credentials(inHeadOf: request) }
    var identityRule: IdentityRule { .whileAuthIsEnabled }
    /// `NamespaceRouter` has checked that the node's catalogue and permissions are recent enough.
    var exposure: Exposure { .nothing }
    var mayWrite: Bool { !request.method.isSafe }
    var hasRenewalRoute: Bool { api.hasRenewalRoute(request, on: api.route(of: request)) }
    var queueTimeout: Instant.TimeAmount { api.timeout(of: request) }
    var socketWait: Instant.TimeAmount { request.socketWait }
    var occupiesConnection: Bool { true }
    var size: Int { request.body.count }
    var declaredClass: CallClass { api.declaredClass(of: request, on: api.route(of: request)) }
    var operation: Store.Operation? { api.plan(for: request).operation }

    var cacheableToken: (slot: Int, text: ArraySlice<UInt8>)? {
        request.field("authorization").map { (Int(handle.slot), $0) }
    }
}

/// The frontend for requests that this node relays, merges or redirects.
final class RelayFrontend: Frontend {
    private let transport: any ClientTransport
    private let rateLimits: RequestAccounts
    private let refusals: RefusalResponder

    init(transport: any ClientTransport, rateLimits: RequestAccounts, refusals: RefusalResponder) {
        self.transport = transport
        self.rateLimits = rateLimits
        self.refusals = refusals
    }

    var traits: FrontendTraits {
        var traits: FrontendTraits = FrontendTraits()
        traits.screensConnections = true
        // Namespaces keep serving while the root group has no quorum.
        traits.refreshTimeout = RootReplica.catchUpTimeout
        return traits
    }

    func obstacle(to _: UnroutedCall) -> Obstacle? { nil }
    func isOpen(_ call: UnroutedCall) -> Bool { transport.isWaiting(call.handle) }

    func assignConnection(of call: UnroutedCall, to account: Int) -> Bool {
        rateLimits.accounting.assignConnection(of: call.handle, to: account)
    }

    func serve(_ call: UnroutedCall) {
        let isWatch: Bool = call.api.isWatch(call.request)
        if case .relaying = call.ticket.metering, isWatch || call.api.longestWait(of: call.request) > .zero,
            !rateLimits.mayBegin(
                isWatch ? .watch : .waiter, on: call.handle, call.api.traits(of: call.request))
        {
            return
        }
        // The outcome is recorded where the request is answered.
        call.ticket.conclude(isDenied: false, count: {}, audit: {})
        call.proceed(call.ticket.deferredLimit.map(call.request.deferring) ?? call.request)
    }

    func refuse(_ call: UnroutedCall, _ refusal: Refusal) {
        refusals.send(refusal, of: call.ticket, call.api.traits(of: call.request), on: call.handle)
    }
}
