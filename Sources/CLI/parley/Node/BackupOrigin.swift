import Backups
import CLISupport
import Commands
import Glibc
import Primitives
import Store

extension NamespacePlan {
    /// Rejects a single store's file, which has no name, if another group of the cluster wrote it.
    func checkOrigin(of source: String, in liveGroups: () throws(CommandFailure) -> LiveGroups)
        throws(CommandFailure)
    {
        guard settings == nil, !BackupRepository.isLocation(source), let store = stores.first else { return }
        let live: LiveGroups
        do throws(CommandFailure) { live = try liveGroups() } catch {
            return Terminal.write(
                "parley: warning: cannot check that \(source) is a backup of '\(store.name)': "
                    + "\(error.message)\n",
                to: STDERR_FILENO)
        }
        let cluster: ClusterID = ClusterID(live.cluster)
        let origin: String? =
            store.cluster == cluster
            ? Namespace.defaultName
            : live.names.first { Namespace.clusterID(of: GroupID($0.key), in: cluster) == store.cluster }?
                .value
        guard let origin, origin != store.name else { return }
        throw CommandFailure(.failure, "\(source) is a backup of '\(origin)', not of '\(store.name)'")
    }
}
