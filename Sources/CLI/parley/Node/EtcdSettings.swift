import ArgumentParser
import CLISupport
import NodeSettings
import ParleyClient

/// The options of `parley serve` for the etcd API.
struct EtcdSettings: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Also serve etcd's v3 API at this address, such as :2379. With a namespace, the port serves that "
                + "namespace; may be repeated. (default: none)", valueName: "[namespace=]host:port"))
    var listenEtcd: [String] = []

    @Option(
        help: ArgumentHelp(
            "The URL that etcd's member list gives for each --listen-etcd, in the same order. (default: this "
                + "node's host with that port)", valueName: "url"))
    var advertiseEtcd: [String] = []

    func ports(_ environment: Environment) throws(CommandFailure) -> [APIPort] {
        let urls = environment.list(advertiseEtcd, "PARLEY_ADVERTISE_ETCD")
        var ports = try withStartErrors { () throws(StartError) in
            try APIPort.parse(environment.list(listenEtcd, "PARLEY_LISTEN_ETCD"), option: "--listen-etcd")
        }
        guard urls.isEmpty || urls.count == ports.count else {
            throw .usage("--advertise-etcd needs one URL for each --listen-etcd")
        }
        for (index, url) in urls.enumerated() {
            guard let endpoint = Endpoint(url) else {
                throw .usage("--advertise-etcd \"\(url)\" is not of the form http://host:port")
            }
            ports[index].advertisedURL = endpoint.url
        }
        return ports
    }
}
