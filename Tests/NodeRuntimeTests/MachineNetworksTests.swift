import NodeSettings
import Platform
import Testing

@Suite struct MachineNetworksTests {
    private func networks(local: String = "10.0.0.1", peer: String = "10.0.0.2", _ all: [String: String])
        -> MachineNetworks
    {
        let interfaces = all.compactMap {
            NetworkInterface(name: $0.key, address: $0.value, prefixLength: 16)
        }
        return MachineNetworks(interfaces, local: local, peers: [peer])
    }

    @Test func `only a container bridge is local to a machine`() {
        let machine = networks([
            "eth0": "10.0.0.1", "eth1": "172.20.0.5", "br-lan": "10.1.0.1", "docker0": "172.17.0.1",
            "br-0123456789ab": "172.18.0.1",
        ])
        let clients = ["10.0.0.9", "172.20.0.1", "10.1.0.2", "172.17.0.2", "172.18.0.2", "fd00::1"]
        #expect(clients.filter(machine.isContainer) == ["172.17.0.2", "172.18.0.2"])
    }

    @Test
    func `a node in a container finds its machine at the gateway, unless the cluster shares the bridge`() {
        #expect(networks(["eth0": "172.19.0.2"]).isContainer("172.19.0.1"))
        #expect(!networks(["eth0": "172.31.0.2"]).isContainer("172.31.0.9"))
        #expect(
            !networks(local: "172.17.0.2", peer: "172.17.0.3", ["eth0": "172.17.0.2"]).isContainer(
                "172.17.0.1"))
    }

    @Test func `a loopback address is not published to other machines`() {
        let all = ["lo": "127.0.0.1", "eth0": "10.0.0.1", "eth1": "10.1.0.1"]
        #expect(networks(local: "127.0.1.1", all).routableAddress == "10.0.0.1")
        #expect(networks(local: "127.0.1.1", peer: "127.0.1.2", all).routableAddress == "127.0.1.1")
    }
}
