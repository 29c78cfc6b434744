import Glibc
package import NodeSettings
import Platform
import Storage

/// Whether the destination of a cluster that is about to bootstrap has backups of an earlier one.
package enum ExistingBackups: Equatable {
    case absent, found
    /// The credentials allow no listing, as write-only ones do. That would never change.
    case hidden(String)
    case unknown(String)

    /// Blocks while it lists the destination.
    package init(in plan: ScheduledBackups) {
        do {
            let listing: BackupListing? = try plan.target.openForReading().listing(of: "")
            // A node creates only the last directory of the path.
            if listing == nil, !plan.target.isBucket, !Self.hasParent(plan.destination) {
                self = .unknown("its parent directory is missing: is it mounted?")
                return
            }
            let hasFull: Bool = listing?.files.keys.contains { BackupFileName($0)?.isFull == true } ?? false
            self = hasFull ? .found : .absent
        } catch let error as S3Error where error.code == "NoSuchBucket" {
            self = .absent
        } catch let error as S3Error where error.code == "AccessDenied" {
            self = .hidden("\(error)")
        } catch let error as SystemError where error.code == ENOTDIR {
            self = .absent
        } catch let error as SystemError where error.code == EACCES {
            self = access(plan.destination, W_OK) == 0 ? .hidden("\(error)") : .unknown("\(error)")
        } catch {
            self = .unknown("\(error)")
        }
    }

    private static func hasParent(_ path: String) -> Bool {
        var bytes: [CChar] = Array(path.utf8CString)
        return bytes.withUnsafeMutableBufferPointer {
            access(dirname($0.baseAddress), F_OK) == 0 || errno != ENOENT
        }
    }
}
