package import Store

/// The HTTP proxy through which a node reaches issuers.
package struct IssuerProxy: Sendable {
    /// It may include a password.
    package let url: Redacted
    /// The hosts, domains and networks that are reached directly.
    package let exceptions: [String]

    package init(url: Redacted, exceptions: [String]) {
        self.url = url
        self.exceptions = exceptions
    }
}
