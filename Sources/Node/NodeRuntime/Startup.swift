import Backups
import Consensus
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Storage
import Store
import WAL

/// An opened data directory and the members of its cluster.
struct OpenedDirectory<D: Disk>: ~Copyable {
    var restored: Restored<D>
    let memberList: MemberList
}

/// Returns the URLs of the peers, voters first, unless the directory has a level that excludes older nodes.
/// Writes nothing, so that an older release can still use the directory. Opening it later reports any error.
func possiblyOlderPeers(_ configuration: NodeConfiguration, seeds: [String]) -> [String] {
    let disk: ReadOnlyDisk = ReadOnlyDisk()
    func recordedLevel() throws -> FormatLevel? {
        let directory: DataDirectory<ReadOnlyDisk> = try DataDirectory(
            disk: disk, path: configuration.dataDirectory)
        return directory.identity == nil ? nil : directory.level
    }
    func peers() throws -> [String] {
        let opened: OpenedDirectory<ReadOnlyDisk> = try openDataDirectory(
            configuration, disk: disk, seed: 0, now: Clock.now())
        guard !opened.restored.replica.isServing else { return [] }
        let voters: [NodeID] = opened.restored.replica.raft.configuration.voters
        let all: [MemberList.Member] = opened.memberList.peers
        return (all.filter { voters.contains($0.id) } + all.filter { !voters.contains($0.id) }).map(\.url)
    }
    guard let level = try? recordedLevel() else { return seeds }
    return OlderPeers.includes(level) ? (try? peers()) ?? seeds : []
}

/// Throws if the node would expose data that has no authentication. Writes nothing, so that an older release
/// can still use the directory. Opening it later reports any other error.
func refuseOpenData(_ configuration: NodeConfiguration, _ keyring: PeerKeyring) throws {
    guard let risk = configuration.exposureRisk, !keyring.isRequired else { return }
    // This file spares a protected node from loading its data twice.
    let saved: PeerKeyring = try PeerKeyring(name: configuration.name, keys: [])
    saved.readSecret(in: configuration.dataDirectory)
    func isOpen() throws -> Bool {
        guard try owner(of: configuration, on: ReadOnlyDisk()) != nil else { return false }
        let opened: OpenedDirectory<ReadOnlyDisk> = try openDataDirectory(
            configuration, disk: ReadOnlyDisk(), seed: 0, now: Clock.now())
        return opened.restored.replica.lacksAuthentication
    }
    guard !saved.isRequired, (try? isOpen()) == true else { return }
    throw StartError.usage(
        "the data in \(configuration.dataDirectory) has no authentication, so \(risk): add --allow-insecure "
            + "(PARLEY_ALLOW_INSECURE=true) to run as before the upgrade to 0.6.0, and keep it until you "
            + "have secured the cluster (see Upgrades in the manual)")
}

/// Opens the configured data directory. The configured members apply only to the first start; afterwards the
/// replicated member list takes precedence.
func openDataDirectory<D: Disk>(
    _ configuration: NodeConfiguration, disk: D, seed: UInt64, now: Instant
) throws(StartError) -> OpenedDirectory<D> {
    let listed = try MemberList(configuration)
    let owner = try owner(of: configuration, on: disk)
    let isListed = owner.map { $0.cluster == listed.cluster && $0.node == listed.localID } ?? true
    var settings = RestoreSettings(
        configuration, cluster: owner?.cluster ?? listed.cluster, localID: owner?.node ?? listed.localID,
        voters: isListed ? listed.members.map(\.id) : [])
    // A new single-node cluster needs no disk ID, because it bootstraps without agreeing with any peer.
    settings.newDisk = listed.members.count > 1 || owner != nil ? Entropy.seed() : nil
    settings.seed = configuration.promotedStates[configuration.dataDirectory]
    do {
        var restored = try restore(settings, disk: disk, seed: seed, now: now)
        let agreed = restored.replica.keyspace.memberList
        guard agreed.version > 0, let owner = restored.directory.identity else {
            try restored.directory.verify(
                cluster: listed.cluster, node: listed.localID, nodeName: configuration.name)
            return OpenedDirectory(restored: restored, memberList: listed)
        }
        let others = listed.peers.filter { agreed.member(named: $0.name) != nil }
        // If `--cluster` names no current or former member, the flag was probably meant for another data
        // directory. That is uncertain once members have been removed, because the state remembers only the
        // latest removals.
        let mayBeOurs =
            isListed || listed.peers.isEmpty || agreed.all.last?.id.rawValue != UInt64(agreed.all.count)
            || listed.peers.contains { peer in agreed.all.contains { $0.name == peer.name } }
        guard mayBeOurs, !restored.replica.raft.configuration.voters.isEmpty else {
            try restored.directory.verify(
                cluster: listed.cluster, node: listed.localID, nodeName: configuration.name)
            throw StartError.failure(
                "the data directory \(configuration.dataDirectory) does not record the voters")
        }
        let otherVoters: [ClusterMember] = agreed.active.filter { $0.role == .voter && $0.id != owner.node }
        if agreed.active.contains(where: { $0.id == owner.node }),
            let risk = configuration.secondClusterRisk(beside: otherVoters.map(\.url))
        {
            throw StartError.usage(risk)
        }
        if listed.members.count > 1,
            others.count < listed.peers.count || agreed.active.count > others.count + 1
        {
            let names = agreed.active.map(\.name).joined(separator: ", ")
            restored.notes.append(
                "the members are now \(names): --cluster applies only to the first start, and is ignored")
        }
        return OpenedDirectory(
            restored: restored,
            memberList: MemberList(
                of: owner, restored.replica.members, startedAs: listed, guessesURL: configuration.guessesURL))
    } catch let error as StartError {
        throw error
    } catch let error as RestoreError where error.isDamage && !configuration.bootstrapsAlone {
        throw .failure(
            "\(error); if the other voters are intact, move \(configuration.dataDirectory) aside and start "
                + "the node again")
    } catch DataDirectoryError.foreign(let path, let reason) {
        throw .failure(
            "the data directory \(path) does not match the flags (\(reason)): --cluster-name and the names "
                + "in --cluster must be those of its bootstrap or restore")
    } catch {
        throw .failure("\(error)")
    }
}
