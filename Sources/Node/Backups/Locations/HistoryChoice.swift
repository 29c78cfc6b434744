import Migration
package import Primitives
import Storage
import Store

/// Chooses among the histories of a store. Every command that reads a location uses it.
package struct HistoryChoice: Sendable {
    /// A replaced group may confirm times for this many milliseconds after its successor has begun.
    private static let maxOverlap: Int64 = 60_000

    /// The histories that the operator has named, of stores or of their clusters.
    package var required: [HistoryID] = []
    /// The history of the running cluster, and then its ancestors.
    package var preferred: [HistoryID] = []

    package init() {}

    /// Returns the history that was current at a time, or the one whose span explains why none was.
    /// `histories` is sorted by age.
    func select(from histories: [BackupHistory], at time: RestoreTime, in files: BackupFiles)
        throws(BackupReadError) -> BackupHistory?
    {
        if let named = histories.last(where: { required.contains($0.id) }) { return named }
        var candidates: [BackupHistory] = histories
        if let wanted = [required, preferred].first(where: { ids in
            histories.contains { ids.contains($0.clusterHistory) }
        }) {
            candidates.removeAll { $0.lineage != nil && !wanted.contains($0.clusterHistory) }
        }
        if candidates.count > 1, case .time(let instant) = time {
            candidates = try Self.active(among: candidates, at: instant, in: files)
        } else {
            candidates = Self.newest(of: candidates)
        }
        for id in required + preferred where candidates.contains(where: { $0.clusterHistory == id }) {
            candidates.removeAll { $0.clusterHistory != id }
        }
        guard candidates.count > 1 else { return candidates.first }
        throw BackupReadError(
            .foreign,
            "\(files.location) has several histories, and none continues all others; choose one with "
                + "--history ID: \(candidates.map(\.summary).joined(separator: "; "))")
    }

    /// Returns the histories that no other has replaced.
    static func newest(of histories: [BackupHistory]) -> [BackupHistory] {
        histories.filter { old in !histories.contains { $0.replaces(old) } }
    }

    private static func active(among histories: [BackupHistory], at time: WallTime, in files: BackupFiles)
        throws(BackupReadError) -> [BackupHistory]
    {
        let matches: [BackupHistory] = try histories.concurrentMap(limit: files.concurrency) {
            try RestorableSpan(of: $0, in: files).contains(time) ? $0 : nil
        }.compactMap(\.self)
        guard !matches.isEmpty else {
            let begun: [BackupHistory] = histories.filter { $0.start <= time }
            return begun.isEmpty ? [histories[0]] : newest(of: begun)
        }
        // A gap in one cluster's files is no reason to restore another cluster.
        let rivals: [BackupHistory] = histories.filter { other in
            other.start <= time && time <= other.end
                && !matches.contains { $0.id == other.id || $0.replaces(other) || other.replaces($0) }
        }
        // A long overlap of two groups shows that the clock was set back.
        return rivals
            + matches.filter { old in
                !matches.contains {
                    $0.replaces(old)
                        && (old.manifest == nil || old.end.milliseconds < $0.start.milliseconds + maxOverlap)
                }
            }
    }
}

extension BackupHistory {
    /// Names have whole seconds, so a successor may seem to begin within its predecessor's last one.
    private static let nameResolution: Int64 = 1_000

    var clusterHistory: HistoryID { lineage?.id ?? id }

    func hasEnded(before other: BackupHistory) -> Bool {
        end.milliseconds < other.start.milliseconds + Self.nameResolution
    }

    func replaces(_ old: BackupHistory) -> Bool {
        guard id != old.id else { return false }
        if clusterHistory == old.clusterHistory, let group = manifest?.store.settings?.group,
            let oldGroup = old.manifest?.store.settings?.group
        {
            // A group has several histories if it has branched alone.
            if group == oldGroup, manifest?.parent == old.id || old.manifest?.parent == id {
                return manifest?.parent == old.id
            }
            return hasServed == old.hasServed ? group > oldGroup : hasServed
        }
        // Without a history ID, each node has its own tag for the same log.
        if cluster == old.cluster, !isIdentified || !old.isIdentified {
            return (end, lastIndex, id) > (old.end, old.lastIndex, old.id)
        }
        if old.isSuperseded, lineage?.ancestors.contains(old.clusterHistory) == true { return true }
        // A parent that has continued to run was only copied, as in a rehearsal.
        guard old.hasEnded(before: self), old.manifest?.seenHistories.contains(id) != true,
            old.lineage?.ancestors.contains(clusterHistory) != true
        else {
            return false
        }
        if lineage?.ancestors.contains(old.clusterHistory) == true { return true }
        guard (start, end, id) > (old.start, old.end, old.id) else { return false }
        // A second restore from the same ancestor corrects the first.
        if let line = lineage?.ancestors, old.lineage?.ancestors.contains(where: line.contains) == true {
            return true
        }
        return mayHaveUnrecordedAncestor(lineage, old.lineage)
    }

    fileprivate var summary: String {
        let nodes: String = Set(files.map(\.name.node)).sorted().joined(separator: ", ")
        let origin: String? = lineage.map { lineage in
            lineage.ancestors.first.map { "continues \($0), " }
                ?? (lineage.isRestored ? "restored, " : "started empty, ")
        }
        return "\(id) (\(origin ?? "")nodes \(nodes), files from \(start.rfc3339) to \(end.rfc3339))"
    }
}
