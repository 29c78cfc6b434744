import ArgumentParser
import Glibc

/// How a command knows nodes that speak HTTPS, and what it shows them.
struct TLSOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The authorities that sign the nodes' certificates, in PEM. Environment: PARLEY_CA. "
                + "(default: the system's)", valueName: "file"))
    var ca: String?

    @Option(
        help: ArgumentHelp(
            "The certificate to show, in PEM. Environment: PARLEY_CLIENT_CERT.", valueName: "file"))
    var clientCert: String?

    @Option(
        help: ArgumentHelp("Its private key, in PEM. Environment: PARLEY_CLIENT_KEY.", valueName: "file"))
    var clientKey: String?

    /// All connections of the process go by the environment, and `ChildEnvironment` passes it on.
    func validate() {
        if let ca { setenv("PARLEY_CA", ca, 1) }
        if let clientCert { setenv("PARLEY_CLIENT_CERT", clientCert, 1) }
        if let clientKey { setenv("PARLEY_CLIENT_KEY", clientKey, 1) }
    }
}
