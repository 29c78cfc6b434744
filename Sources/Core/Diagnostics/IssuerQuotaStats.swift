/// The users that an issuer's logins have created.
package struct IssuerQuotaStats: DiagnosticCheck {
    private let issuer: String
    private let users: Int
    /// The users that can't be evicted.
    private let active: Int
    private let quota: Int

    package init(issuer: String, users: Int, active: Int, quota: Int) {
        self.issuer = issuer
        self.users = users
        self.active = active
        self.quota = quota
    }

    package static func isNear(_ count: Int, _ quota: Int) -> Bool { count > 0 && count * 10 >= quota * 9 }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard Self.isNear(users, quota) else { return [] }
        let isFull: Bool = Self.isNear(active, quota)
        return [
            Finding(
                .issuerFull, isFull ? .warning : .notice,
                "The issuer \(issuer) has \(users) of its \(quota) users, of which \(active) are in use.",
                [Evidence("issuer", issuer)],
                effect: isFull
                    ? "At the quota, first logins are refused. Bind jobs to a local user, or shorten the TTL."
                    : "At the quota, first logins remove the users whose logins have ended.",
                next: "parley binding list --endpoints \(reporter.url)")
        ]
    }
}
