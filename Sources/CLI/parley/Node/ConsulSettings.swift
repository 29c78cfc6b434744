import ArgumentParser
import CLISupport
import NodeSettings
import Primitives

/// The options of `parley serve` for the Consul API.
struct ConsulSettings: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Also serve Consul's HTTP API at this address, such as :8500. With a namespace, the port serves "
                + "that namespace; may be repeated. (default: none)", valueName: "[namespace=]host:port"))
    var listenConsul: [String] = []

    @Option(
        help: ArgumentHelp("The datacenter that the Consul API reports. (default: dc1)", valueName: "name"))
    var consulDatacenter: String?

    @Option(
        help: ArgumentHelp(
            "Take a client's address from X-Forwarded-For if its request comes from this network; may be "
                + "repeated. (default: none)", valueName: "cidr"))
    var consulTrustedProxies: [String] = []

    func apply(to configuration: inout NodeConfiguration, _ environment: Environment) throws(CommandFailure) {
        let addresses = environment.list(listenConsul, "PARLEY_LISTEN_CONSUL")
        configuration.consulPorts = try withStartErrors { () throws(StartError) in
            try APIPort.parse(addresses, option: "--listen-consul")
        }
        configuration.consulProxies = try withStartErrors { () throws(StartError) in
            try TrustedProxies(environment.list(consulTrustedProxies, "PARLEY_CONSUL_TRUSTED_PROXIES"))
        }
        guard let name = consulDatacenter ?? environment["PARLEY_CONSUL_DATACENTER"] else { return }
        guard (1...63).contains(name.count),
            name.allSatisfy({ $0.isASCII && ($0.isLowercase || $0.isNumber || $0 == "-" || $0 == "_") })
        else {
            throw .usage("--consul-datacenter \"\(name)\" must be 1 to 63 lower-case letters, digits, - or _")
        }
        configuration.consulDatacenter = name
    }
}
