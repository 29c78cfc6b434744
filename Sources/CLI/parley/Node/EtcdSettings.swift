import ArgumentParser
import CLISupport
import NodeRuntime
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

    func ports(_ environment: Environment) throws(CommandFailure) -> [EtcdPort] {
        let urls = environment.list(advertiseEtcd, "PARLEY_ADVERTISE_ETCD")
        var ports: [EtcdPort] = []
        for text in environment.list(listenEtcd, "PARLEY_LISTEN_ETCD") {
            let port = try withStartErrors { () throws(StartError) in try EtcdPort(text) }
            guard !ports.contains(where: { $0.namespace == port.namespace }) else {
                throw .usage("--listen-etcd names the namespace \(port.namespace ?? "default") twice")
            }
            ports.append(port)
        }
        guard ports.count <= EtcdPort.maxCount else {
            throw .usage("--listen-etcd may be given at most \(EtcdPort.maxCount) times")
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
