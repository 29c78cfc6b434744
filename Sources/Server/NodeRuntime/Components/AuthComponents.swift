/// Wires credentials, reauthorization and the audit endpoint.
struct AuthComponents {
    let issuer: CredentialIssuer
    let largeBodies: LargeBodyScreen
    let reauthorizer: Reauthorizer
    let auditEndpoint: AuditEndpoint

    init(services: RequestServices, replica: HostedReplica, process: ProcessResources) {
        issuer = CredentialIssuer(
            services: services, passwordQueue: process.passwordQueue, writes: replica.writes)
        largeBodies = LargeBodyScreen(
            environment: services.environment, core: services.core, doctor: services.doctor,
            http: process.http, responder: services.responder, permissions: services.permissions)
        reauthorizer = Reauthorizer(services: services, replica: replica)
        auditEndpoint = AuditEndpoint(
            environment: services.environment, core: services.core, auditTrail: services.auditTrail,
            responder: services.responder, streamer: replica.streamer)
    }
}
