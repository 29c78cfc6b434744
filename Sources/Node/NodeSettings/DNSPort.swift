package import ConsulAPI
import Platform
public import Primitives
import Store

/// The settings of the port that serves DNS.
public struct DNSPort: Sendable {
    package static let maxConnections: Int = 64

    /// A service's name, or a prefix that ends in `*`.
    private struct Pattern {
        let namespace: String, service: String

        init(_ text: String) throws(StartError) {
            let parts = text.lowercased().split(
                separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            namespace = parts.count == 2 ? String(parts[0]) : Namespace.defaultName
            service = String(parts.last ?? "")
            let example = service.hasSuffix("*") ? service.dropLast() + "a" : service
            guard Namespace.isValidName(namespace), DomainName(example) != nil, !example.hasSuffix(".") else {
                throw .usage("--dns-publish \"\(text)\" is not of the form web, web-*, * or namespace/web")
            }
        }

        func matches(_ name: String) -> Bool {
            service.hasSuffix("*") ? name.hasPrefix(service.dropLast()) : name == service
        }
    }

    package let listen: String
    package let domains: [DomainName]
    /// How long the node answers after a leader last confirmed its state; nil for no limit.
    package let maxLag: Instant.TimeAmount?
    private let published: [Pattern]

    /// Validates the values of the options.
    public init(listen: String, domains: [String], published: [String], maxLag: Instant.TimeAmount?)
        throws(StartError)
    {
        guard !listen.contains("=") else {
            throw .usage("--listen-dns takes no namespace: name its services in --dns-publish")
        }
        guard let address = SocketAddress.split(listen), address.port != 0 else {
            throw .usage("--listen-dns \"\(listen)\" is not of the form host:port, with a port above 0")
        }
        (self.listen, self.maxLag) = (listen, maxLag)
        self.published = try published.map { text throws(StartError) in try Pattern(text) }
        self.domains = try domains.map { text throws(StartError) in
            guard let domain = DomainName(text), domain.encodedSize <= ServiceZone.maxDomainBytes else {
                throw .usage(
                    "--dns-domain \"\(text)\" is not a domain of up to \(ServiceZone.maxDomainBytes) bytes"
                )
            }
            return domain
        }
    }

    package var namesPublicServices: Bool { !published.isEmpty }

    /// The namespaces with public services, besides the default.
    package var publishedNamespaces: Set<String> {
        Set(published.map(\.namespace)).subtracting([Namespace.defaultName])
    }

    package func publishesServices(in namespace: String) -> Bool {
        published.contains { $0.namespace == namespace }
    }

    package func publishes(_ service: String, in namespace: String) -> Bool {
        published.contains { $0.namespace == namespace && $0.matches(service) }
    }
}
