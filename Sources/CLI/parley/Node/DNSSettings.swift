import ArgumentParser
import CLISupport
import NodeSettings
import Primitives

/// The options of `parley serve` for DNS.
struct DNSSettings: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Answer DNS queries for services at this address, over UDP and TCP. (default: none)",
            valueName: "host:port"))
    var listenDns: String?

    @Option(help: ArgumentHelp("The DNS zone; may be repeated. (default: parley)", valueName: "domain"))
    var dnsDomain: [String] = []

    @Option(
        help: ArgumentHelp(
            "A service that DNS shows to all, such as web, web-* or *; may be repeated. (default: all, "
                + "but none if clients must authenticate)", valueName: "[namespace/]service"))
    var dnsPublish: [String] = []

    @Option(
        help: ArgumentHelp(
            "How long a node without a leader keeps answering DNS queries. (default: no limit)",
            valueName: "time"))
    var dnsMaxLag: DurationArgument?

    func port(_ environment: Environment, electionTimeout: Instant.TimeAmount) throws(CommandFailure)
        -> DNSPort?
    {
        let domains = environment.list(dnsDomain, "PARLEY_DNS_DOMAIN")
        let published = environment.list(dnsPublish, "PARLEY_DNS_PUBLISH")
        let maxLag = try environment.value(dnsMaxLag, "PARLEY_DNS_MAX_LAG")?.span
        guard let listen = try environment.value(listenDns, "PARLEY_LISTEN_DNS") else {
            guard domains.isEmpty, published.isEmpty, maxLag == nil else {
                throw .usage("--dns-domain, --dns-publish and --dns-max-lag need --listen-dns")
            }
            return nil
        }
        if let maxLag, maxLag < electionTimeout {
            throw .usage("--dns-max-lag must be at least --election-timeout")
        }
        return try withStartErrors { () throws(StartError) in
            try DNSPort(
                listen: listen, domains: domains.isEmpty ? ["parley"] : domains, published: published,
                maxLag: maxLag)
        }
    }
}
