import NodeServices
import ReplicaRuntime

/// Wires credentials, the screening of large bodies, and the audit endpoint.
struct AuthComponents {
    let issuer: CredentialIssuer
    let logins: IdentityLogins
    let largeBodies: LargeBodyScreen
    let passwords: PasswordVerifier
    let auditEndpoint: AuditEndpoint

    init(
        services: RequestServices, network: NetworkComponents, replica: HostedReplica,
        process: ProcessResources
    ) {
        passwords = PasswordVerifier(services: services)
        logins = IdentityLogins(services: services)
        issuer = CredentialIssuer(
            services: services, passwords: passwords, logins: logins, writes: replica.writes)
        largeBodies = LargeBodyScreen(services: services, http: process.http)
        auditEndpoint = AuditEndpoint(
            services: services, validator: network.validator, streamer: replica.streamer)
    }
}
