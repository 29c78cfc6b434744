import NodeServices
import ReplicaRuntime

/// Wires credentials, the screening of large bodies, and the audit endpoint.
struct AuthComponents {
    let issuer: CredentialIssuer
    let logins: IdentityLogins
    let largeBodies: LargeBodyScreen
    let passwords: PasswordVerifier
    let auditEndpoint: AuditEndpoint
    let joinEndpoint: JoinEndpoint

    init(
        base: BaseComponents, network: NetworkComponents, handlers: RequestHandlers,
        process: ProcessResources
    ) {
        passwords = PasswordVerifier(
            core: base.core, passwords: process.main.passwords, admission: base.admission,
            responder: base.responder)
        logins = IdentityLogins(
            core: base.core, submitter: base.submitter, admissionHost: base.admissionHost,
            responder: base.responder, admission: base.admission)
        issuer = CredentialIssuer(
            core: base.core, responder: base.responder, passwords: passwords, logins: logins,
            writes: handlers.writes)
        joinEndpoint = JoinEndpoint(
            core: base.core, responder: base.responder, permissions: base.permissions, quorum: base.quorum,
            admissionHost: base.admissionHost, writes: handlers.writes,
            secrets: JoinEndpoint.Secrets(serverSecrets: base.shared.serverSecrets, issuer: issuer))
        largeBodies = LargeBodyScreen(
            core: base.core, doctor: base.doctor, responder: base.responder, permissions: base.permissions,
            http: process.http)
        auditEndpoint = AuditEndpoint(
            core: base.core, auditTrail: process.main.auditTrail, responder: base.responder,
            node: base.shared.node, peerChannel: base.peerChannel, validator: network.validator,
            streamer: handlers.streamer)
    }
}
