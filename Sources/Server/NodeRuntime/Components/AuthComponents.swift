/// Wires authentication, authorization and the audit endpoint.
struct AuthComponents {
    let authenticator: Authenticator
    let issuer: CredentialIssuer
    let largeBodies: LargeBodyScreen
    let reauthorizer: Reauthorizer
    let auditEndpoint: AuditEndpoint

    init(services: RequestServices, replica: HostedReplica, process: ProcessResources) {
        authenticator = Authenticator(
            environment: services.environment, core: services.core, transport: services.transport,
            inFlight: services.inFlight, doctor: services.doctor, callers: services.callers,
            passwordQueue: process.passwordQueue, machineToken: process.machineToken, quorum: services.quorum,
            responder: services.responder, permissions: services.permissions, rateLimits: services.rateLimits)
        issuer = CredentialIssuer(
            environment: services.environment, core: services.core, callers: services.callers,
            passwordQueue: process.passwordQueue, responder: services.responder, writes: replica.writes)
        largeBodies = LargeBodyScreen(
            environment: services.environment, core: services.core, doctor: services.doctor,
            http: process.http, responder: services.responder, permissions: services.permissions,
            authenticator: authenticator)
        reauthorizer = Reauthorizer(
            environment: services.environment, core: services.core, transport: services.transport,
            inFlight: services.inFlight, streams: services.streams, waiters: services.waiters,
            callers: services.callers, auditor: services.auditor, responder: services.responder,
            permissions: services.permissions, submitter: services.submitter, longPolls: replica.longPolls,
            watches: replica.watches, holds: replica.holds, authenticator: authenticator)
        auditEndpoint = AuditEndpoint(
            environment: services.environment, core: services.core, auditTrail: services.auditTrail,
            responder: services.responder, streamer: replica.streamer)
    }
}
