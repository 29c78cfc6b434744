package import Storage

/// Returns whether a cluster may continue an earlier one that is not among its recorded ancestors.
///
/// Releases before 0.5.0 recorded no lineage, and their restores no ancestors, so only the order in time is
/// left to decide.
package func mayHaveUnrecordedAncestor(_ lineage: ClusterLineage?, _ earlier: ClusterLineage?) -> Bool {
    guard let lineage else { return true }
    return lineage.isRestored && (lineage.ancestors.isEmpty || earlier == nil)
}
