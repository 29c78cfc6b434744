import Primitives
import Simulator

/// An HTTP proxy in front of each node, through which the other nodes reach it. Clients bypass it.
final class Proxy {
    /// nginx's default.
    static let maxBodyBytes: Int = 1 << 20
    private static let packetBytes: Int = 1_500

    unowned let network: Network
    let passesUpgrades: Bool
    /// Otherwise each request has a connection of its own.
    var keepsConnections: Bool = true
    /// The share of the responses that it replaces with 502, after the node has executed the request.
    var errorsPerMillion: Int = 0
    /// No data passes on the connections to this machine.
    var blocked: Machine?
    /// A connection freezes at the first large packet from the one machine, or to the other.
    var losesLargePackets: (from: Machine?, to: Machine?)
    private var all: [ProxyConnection] = []

    init(in network: Network, passesUpgrades: Bool) {
        self.network = network
        self.passesUpgrades = passesUpgrades
    }

    /// The open connections, oldest first.
    var connections: [ProxyConnection] { all.filter { !$0.isClosed } }

    func accept(_ client: StreamEnd, for node: Machine) {
        all = connections + [ProxyConnection(from: client, to: node, through: self)]
    }

    func drops(_ segment: [UInt8], from sender: Machine, to receiver: Machine) -> Bool {
        segment.count > Self.packetBytes
            && (losesLargePackets.from === sender || losesLargePackets.to === receiver)
    }
}

/// A peer's connection to the proxy, and the proxy's connection to the node.
final class ProxyConnection {
    private final class End: StreamEnd {
        var onSegment: ([UInt8]) -> Void = { _ in }

        override func receive(_ segment: [UInt8]) { onSegment(segment) }
    }

    private static let headEnd: [UInt8] = Array("\r\n\r\n".utf8)

    let node: Machine
    let openedAt: Instant
    /// Both sides stay open, even if the other closes, but nothing passes in these directions.
    var isFrozen: (toNode: Bool, fromNode: Bool) = (false, false)
    private unowned let proxy: Proxy
    private let caller: Machine
    private let front: End
    private var back: End?
    private var input: [UInt8] = []
    private var isTunnel: Bool = false
    private var awaitsResponse: Bool = false

    fileprivate init(from client: StreamEnd, to node: Machine, through proxy: Proxy) {
        self.node = node
        self.proxy = proxy
        caller = client.machine
        openedAt = proxy.network.scheduler.now
        front = End(on: node)
        front.onSegment = { [weak self] in self?.receiveFromCaller($0) }
        proxy.network.join(client, front)
    }

    var isClosed: Bool { front.isClosed }

    func close() {
        for end in [front, back].compactMap(\.self) where !end.isClosed {
            end.close()
            proxy.network.send([], from: end)
        }
    }

    private func receiveFromCaller(_ segment: [UInt8]) {
        if proxy.blocked === node || proxy.drops(segment, from: caller, to: node) { isFrozen.toNode = true }
        guard !isFrozen.toNode else { return }
        guard !segment.isEmpty else { return close() }
        guard !isTunnel else { return forward(segment) }
        input += segment
        guard let end = input.firstRange(of: Self.headEnd) else { return }
        var lines: [String] = text(input[..<end.lowerBound]).split(separator: "\r\n").map(String.init)
        func field(_ name: String) -> Substring? {
            lines.first { $0.lowercased().hasPrefix(name + ": ") }?.dropFirst(name.count + ": ".count)
        }
        let length: Int = field("content-length").flatMap { Int($0) } ?? 0
        guard length <= Proxy.maxBodyBytes else { return respond("413 Content Too Large") }
        guard input.count >= end.upperBound + length else { return }
        isTunnel = proxy.passesUpgrades && field("upgrade") != nil
        if !isTunnel {
            lines.removeAll { $0.hasPrefix("Upgrade:") || $0.hasPrefix("Connection:") }
            if !proxy.keepsConnections { lines.append("Connection: close") }
        }
        awaitsResponse = true
        forward(Array(lines.joined(separator: "\r\n").utf8) + exchange(&input, with: [])[end.lowerBound...])
    }

    private func forward(_ bytes: [UInt8]) {
        let end: End = back ?? End(on: node)
        if back == nil {
            guard proxy.network.connect(end, to: node, port: API.native.rawValue) else {
                return respond("502 Bad Gateway")
            }
            end.onSegment = { [weak self] in self?.receiveFromNode($0) }
            back = end
        }
        proxy.network.send(bytes, from: end)
    }

    private func receiveFromNode(_ segment: [UInt8]) {
        if proxy.drops(segment, from: node, to: caller) { isFrozen.fromNode = true }
        guard !isFrozen.fromNode else { return }
        if exchange(&awaitsResponse, with: false),
            segment.isEmpty || proxy.network.scheduler.random.happens(proxy.errorsPerMillion)
        {
            return respond("502 Bad Gateway")
        }
        if segment.isEmpty { close() } else { proxy.network.send(segment, from: front) }
    }

    private func respond(_ status: String) {
        proxy.network.scheduler.statistics.count("proxyError")
        proxy.network.send(
            Array("HTTP/1.1 \(status)\r\nContent-Length: 0\r\nConnection: close\r\n\r\n".utf8), from: front)
        close()
    }
}
