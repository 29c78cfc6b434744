/// Which metadata fields of a key appear anywhere in the history. The model need not track the other fields.
struct KeyTraits {
    var tracksRevisions = false
    var tracksCreation = false
    var tracksVersions = false
}

/// The context shared by all steps of a model.
final class KeyRules: Sendable {
    let values: ValueTable
    /// The metadata to track for each key, by key index.
    let traits: [KeyTraits]
    /// Returns whether a completed write of the key reported creating this revision. If so, no other write
    /// can have created it.
    let isOwned: @Sendable (_ key: Int, _ revision: UInt64) -> Bool

    init(
        values: ValueTable, traits: [KeyTraits], isOwned: @escaping @Sendable (Int, UInt64) -> Bool
    ) {
        self.values = values
        self.traits = traits
        self.isOwned = isOwned
    }
}
