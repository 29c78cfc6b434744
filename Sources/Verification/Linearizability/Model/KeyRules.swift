/// The metadata of a key that appears anywhere in the history. Other metadata need not be tracked.
struct KeyTraits {
    var tracksRevisions = false
    var tracksCreation = false
    var tracksVersions = false
}

/// The context shared by all steps of a model.
final class KeyRules: Sendable {
    let values: ValueTable
    /// Indexed by key.
    let traits: [KeyTraits]
    /// Whether a known write owns this revision of the key, so that no pending revision can resolve to it.
    let isOwned: @Sendable (_ key: Int, _ revision: UInt64) -> Bool

    init(
        values: ValueTable, traits: [KeyTraits], isOwned: @escaping @Sendable (Int, UInt64) -> Bool
    ) {
        self.values = values
        self.traits = traits
        self.isOwned = isOwned
    }
}
