package import Primitives
package import Store

/// A client whose certificate proves that it holds the cluster's secret.
package enum SecretHolder {
    /// The name of its certificate, as in `ClientCertificate.secretHolder`.
    static let certificateName: String = "/secret"
    /// What the audit log shows in place of a token's ID.
    package static let tokenID: String = "secret"
    /// The users that a node creates for it. The second is needed if `root` is no administrator.
    package static let users: [String] = ["root", "secret-root"]

    /// Returns the administrator as whom it acts.
    package static func user(in access: Access, at time: WallTime) -> String? {
        func isAdministrator(_ name: String) -> Bool {
            access.users[name]?.isAdministrator == true && !access.isFromIssuer(name)
                && access.permissions(of: Principal(user: name), at: time)?.allows(.admin, .auth, .whole)
                    == true
        }
        return users.first(where: isAdministrator) ?? access.users.keys.filter(isAdministrator).min()
    }
}
