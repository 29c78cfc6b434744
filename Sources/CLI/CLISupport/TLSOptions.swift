package import ArgumentParser
import Glibc

/// The CAs and the client certificate for HTTPS connections.
package struct TLSOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The CA certificates that sign the nodes' certificates, in PEM. Environment: PARLEY_CA. "
                + "(default: the system's)", valueName: "file"))
    package var ca: String?

    @Option(
        help: ArgumentHelp(
            "The client certificate, in PEM. Environment: PARLEY_CLIENT_CERT.", valueName: "file"))
    package var clientCert: String?

    @Option(
        help: ArgumentHelp(
            "The client's private key, in PEM. Environment: PARLEY_CLIENT_KEY.", valueName: "file"))
    package var clientKey: String?

    package init() {}

    /// Copies the options into environment variables. All connections read their TLS settings from there, and
    /// `ChildEnvironment` passes them to child commands.
    package func validate() {
        if let ca { setenv("PARLEY_CA", ca, 1) }
        if let clientCert { setenv("PARLEY_CLIENT_CERT", clientCert, 1) }
        if let clientKey { setenv("PARLEY_CLIENT_KEY", clientKey, 1) }
    }
}
