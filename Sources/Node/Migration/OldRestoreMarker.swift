import Platform

/// Returns whether release 0.4.0 has left a restore into a data directory unfinished.
///
/// It kept the marker among the replicas, and may also have left it beside a complete directory.
package func hasOldRestoreMarker(in directory: String, replicas: String) -> Bool {
    (try? Files.list(directory))?.contains("identity") != true
        && (try? Files.list(replicas))?.contains("restoring") == true
}
