import Primitives
import Storage
import Store

/// Finds the stores of a namespace or of one shard as of a time, by their manifests.
struct NamespaceSearch {
    /// After this long, a reused name no longer stands for the deleted namespace too.
    private static let establishedMilliseconds: Int64 = 7 * 86_400_000

    let name: String
    let time: RestoreTime
    let index: BackupIndex

    func plan() throws(BackupReadError) -> NamespacePlan {
        if let store = index.roots.last?.manifest?.store.settings?.name {
            throw BackupReadError(
                .foreign, "\(index.files.location) has only '\(store)': give its parent directory")
        }
        let histories: [BackupHistory] =
            name == Namespace.defaultName ? index.roots : try index.histories(of: [name, "\(name).0"])
        var plan: NamespacePlan = try plan(among: histories)
        // A namespace without shards gets no final marker when it is divided.
        plan.openHistories = histories.filter { !$0.isClosed && !histories.contains(where: $0.wasDivided) }
            .map(\.end)
        plan.ambiguity = ambiguity(of: plan, among: histories)
        let used: [HistoryID] = plan.stores.flatMap { [$0.history, $0.clusterHistory] }.compactMap(\.self)
        let isKnown: Bool = plan.stores.allSatisfy { $0.clusterHistory != nil }
        for id in index.choice.required
        where !used.contains(id) && (isKnown || !index.roots.contains { $0.id == id }) {
            throw BackupReadError(
                .notFound, "--history \(id) is no history of '\(name)': see parley backup list")
        }
        return plan
    }

    /// A tool may have created a deleted namespace again, empty, before the operator restores it.
    private func ambiguity(of plan: NamespacePlan, among histories: [BackupHistory]) -> String? {
        guard let chosen = histories.first(where: { $0.id == plan.stores.first?.history }),
            !index.choice.required.contains(chosen.id), let created = origin(of: chosen.id, among: histories)
        else { return nil }
        let clusters: [HistoryID] = [created.clusterHistory] + (created.lineage?.ancestors ?? [])
        let earlier: [BackupHistory] = histories.filter {
            clusters.contains($0.clusterHistory) && $0.hasServed && created.replaces($0)
                && !$0.wasDivided(into: created)
        }
        guard let lastEnd = earlier.map(\.end).max() else { return nil }
        // The manifests of 0.5.0 have no time of creation.
        let recorded: WallTime? = created.manifest?.store.settings?.createdAt
        let creation: WallTime = recorded.flatMap { $0.milliseconds > 0 ? $0 : nil } ?? lastEnd
        let isAmbiguous: Bool =
            time == .latest
            ? chosen.end.milliseconds - creation.milliseconds < Self.establishedMilliseconds
            : time.limit <= lastEnd || time.limit < creation
        guard isAmbiguous else { return nil }
        let deleted: [String] = earlier.filter { old in !earlier.contains { $0.manifest?.parent == old.id } }
            .reversed().map {
                let options: String = time == .latest || time.limit <= $0.end ? "" : " instead of --at"
                return "--history \($0.id)\(options) for the one that ended at \($0.end.rfc3339)"
            }
        return "'\(name)' was deleted and created again; choose with "
            + (deleted + ["or --history \(chosen.id) for the new one"]).joined(separator: ", ")
    }

    /// Follows a history's restores back to the one that began empty; nil if that is not among `histories`.
    private func origin(of id: HistoryID?, among histories: [BackupHistory]) -> BackupHistory? {
        guard let history = histories.first(where: { $0.id == id }), let manifest = history.manifest else {
            return nil
        }
        return manifest.parent == nil
            ? history : origin(of: manifest.parent, among: histories.filter { $0.id != id })
    }

    private func plan(among histories: [BackupHistory]) throws(BackupReadError) -> NamespacePlan {
        guard name != Namespace.defaultName else { return try planAlone(try index.root(at: time)) }
        guard !histories.isEmpty else { throw missing(name) }
        // A cluster that got a namespace of this name only later must not get another cluster's.
        if time != .latest, index.choice.required.isEmpty, !index.roots.isEmpty,
            Set(histories.compactMap(\.lineage?.id)).count > 1
        {
            _ = try index.root(at: time)
        }
        let choice: Result<BackupHistory?, BackupReadError> = Result { () throws(BackupReadError) in
            try index.choice.select(from: histories, at: time, in: index.files)
        }
        if let first = try? choice.get(), let store = first.manifest?.store, let settings = store.settings {
            do throws(BackupReadError) { return try plan(from: first, store, settings) } catch {
                // The span of an idle shard begins with its last change, which may precede its division.
                let undivided: [BackupHistory] = histories.filter { $0.wasDivided(into: first) }
                guard error.kind == .outsideSpan, !index.choice.required.contains(first.id),
                    undivided.contains(where: { time.limit <= $0.end })
                else { throw error }
                return try plan(among: undivided)
            }
        }
        let isNamed: Bool = histories.contains { index.choice.required.contains($0.id) }
        let search: CatalogueSearch = CatalogueSearch(
            name: name, time: time, index: index, histories: histories)
        if isNamed {
            // The catalogue only adds the settings and the other shards.
            if let plan = try? search.plan(), plan.stores.first?.history == (try? choice.get())?.id {
                return plan
            }
        } else if histories.contains(where: { $0.manifest == nil }), let plan = try search.plan() {
            return plan
        }
        // In a shared location the files could be another cluster's.
        let isAlone: Bool = HistoryChoice.newest(of: index.roots).count == 1
        guard let first = try choice.get(),
            isNamed || isAlone && index.owners(of: first).allSatisfy(index.roots.map(\.id).contains),
            first.files.allSatisfy({ $0.path.hasPrefix("ns-\(name)/") })
        else {
            throw BackupReadError(
                .notFound,
                "no backup of the catalogue has the namespace '\(name)'; if it had shards, restore each one "
                    + "under another name")
        }
        return try planAlone(first)
    }

    /// A running cluster may use the backups of one that it has replaced, but not those of a rehearsal.
    private func isForeign(_ history: BackupHistory, of lineage: ClusterLineage) -> Bool {
        let own: [HistoryID] = index.choice.preferred
        guard !own.contains(lineage.id) else { return false }
        return lineage.ancestors.contains(where: own.contains)
            || index.roots.contains { $0.id == own.first && !history.hasEnded(before: $0) }
    }

    private func planAlone(_ history: BackupHistory) throws(BackupReadError) -> NamespacePlan {
        NamespacePlan(settings: nil, stores: [try StorePlan(name, from: history, at: time, in: index.files)])
    }

    private func plan(from first: BackupHistory, _ store: StoreDescription, _ settings: Namespace)
        throws(BackupReadError) -> NamespacePlan
    {
        if isForeign(first, of: store.lineage) {
            throw BackupReadError(
                .notFound,
                "only another cluster has backups of '\(name)': to use them, add --from with the location")
        }
        let root: BackupHistory? = index.roots.first { $0.id == store.lineage.id }
        let isNamed: Bool = index.choice.required.contains(first.id)
        let live: [StoreDescription.Group] =
            time == .latest && !isNamed ? root?.manifest?.store.groups ?? [] : []
        let shards: [StoreDescription.Group] = store.groups.filter {
            settings.name != name || $0.name == name
        }
        let stores: [StorePlan] = try shards.concurrentMap(limit: index.files.concurrency) { shard in
            let isFirst: Bool = shard.name == settings.name
            let history: BackupHistory =
                isFirst ? first : try self.history(of: shard, beside: store, root, isExact: isNamed)
            // An earlier namespace of this name must not stand in for one whose backups are missing.
            let group: GroupID = history.manifest?.store.settings?.group ?? shard.id
            let names: [String] = isFirst ? [name, "\(name).0"] : [shard.name]
            if live.contains(where: { names.contains($0.name) && $0.id > group && !$0.isRestoring }) {
                throw missing(shard.name)
            }
            return try StorePlan(shard.name, from: history, at: time, in: index.files)
        }
        return NamespacePlan(settings: settings, stores: stores)
    }

    /// A shard has several histories beside one of the first if it was restored or recovered alone.
    private func history(
        of shard: StoreDescription.Group, beside first: StoreDescription, _ root: BackupHistory?,
        isExact: Bool
    )
        throws(BackupReadError) -> BackupHistory
    {
        let all: [BackupHistory] = try index.histories(of: [shard.name])
        let candidates: [BackupHistory] = all.filter { history in
            guard let store = history.manifest?.store, let settings = store.settings,
                store.lineage.id == first.lineage.id
            else { return false }
            guard time != .latest else {
                return isExact ? settings.group == shard.id : settings.group >= shard.id
            }
            // The shards of an earlier or later namespace have no group in common with these.
            return store.groups.contains { other in first.groups.contains { $0.id == other.id } }
        }
        if let history = try index.choice.select(from: candidates, at: time, in: index.files) {
            return history
        }
        guard let cluster = root?.cluster else { throw missing(shard.name) }
        do throws(BackupReadError) {
            return try index.history(
                among: all, cluster: Namespace.clusterID(of: shard.id, in: cluster), under: root, at: time)
        } catch { throw error.kind == .notFound ? missing(shard.name) : error }
    }

    private func missing(_ store: String) -> BackupReadError {
        let isExpected: Bool = index.roots.contains { root in
            root.manifest?.store.groups.contains { [store, "\(store).0"].contains($0.name) } ?? false
        }
        return BackupReadError(
            .notFound, "\(index.files.location) has no backups of the namespace '\(store)'",
            isAfterEnd: isExpected)
    }
}

extension BackupHistory {
    /// Whether `later` is of the same namespace with more shards. A reused name has a new time of creation.
    fileprivate func wasDivided(into later: BackupHistory) -> Bool {
        guard let old = manifest?.store.settings, let new = later.manifest?.store.settings else {
            return false
        }
        return old.createdAt.milliseconds > 0 && old.createdAt == new.createdAt
            && old.sharding.count < new.sharding.count && clusterHistory == later.clusterHistory
    }
}
