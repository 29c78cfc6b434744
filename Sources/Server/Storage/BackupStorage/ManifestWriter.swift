import Platform
import Primitives
package import Store
import Synchronization

/// Holds a replica's manifest. Each upload writes it first if it has changed, so that it describes all files.
package final class ManifestWriter: Sendable {
    private struct State {
        var current: BackupManifest?
        var written: BackupManifest?
        /// The state whose locks the next flush examines, which takes too long for an event loop.
        var unexamined: Keyspace?
        var nextExamination: Instant = .zero
        var denial: String?
        var isDenialReported: Bool = false
    }

    /// The size is updated when it has changed by an eighth, and by this much.
    private static let minSizeChange: Int = 1 << 20
    private static let sizeSteps: Int = 8
    private static let maxWrites: Int = 3
    /// A slower examination of many leases is followed by a pause, so that it delays few uploads.
    private static let slowExamination: Instant.TimeAmount = .milliseconds(100)

    private let state: Mutex<State> = Mutex(State())

    package init() {}

    package var current: BackupManifest? { state.withLock { $0.current } }

    /// Returns whether the manifest has changed enough to be written again.
    @discardableResult
    package func update(_ new: BackupManifest) -> Bool {
        state.withLock { state in
            if let old = state.current, old.store == new.store, old.clockSteps == new.clockSteps,
                old.seenHistories == new.seenHistories,
                abs(new.bytes - old.bytes) <= max(Self.minSizeChange, old.bytes / Self.sizeSteps)
            {
                return false
            }
            let delay: LockDelay = (state.current ?? new).lockDelay
            state.current = new
            state.current?.lockDelay = delay
            return true
        }
    }

    /// Makes the next flush write the manifest, unless it is among these files.
    package func invalidate(unlessAmong names: [String] = []) {
        state.withLock { state in
            if let written = state.written, !names.contains(written.name) { state.written = nil }
        }
    }

    /// With `onlyIfPending`, it replaces a state that waits for a slow destination, and so frees its memory.
    package func recordLocks(of keyspace: Keyspace, onlyIfPending: Bool = false) {
        state.withLock { if !onlyIfPending || $0.unexamined != nil { $0.unexamined = keyspace } }
    }

    package func flush(to destination: any BackupDestination) throws {
        let start: Instant = Clock.now()
        if let keyspace = state.withLock({ $0.nextExamination <= start ? $0.unexamined.take() : nil }) {
            let delay: LockDelay = LockDelay(after: keyspace)
            let duration: Instant.TimeAmount = Clock.now() - start
            state.withLock { state in
                if duration > Self.slowExamination { state.nextExamination = start + duration * 10 }
                guard let old = state.current, old.lockDelay != delay else { return }
                state.current?.lockDelay = delay
                // Otherwise the manifest of a replica that has stopped could count as the newest.
                state.current?.index = max(old.index, keyspace.appliedIndex)
            }
        }
        // This write may have replaced a newer one of another thread.
        for _ in 0..<Self.maxWrites {
            guard let manifest = state.withLock({ $0.current == $0.written ? nil : $0.current }) else {
                return
            }
            let denial: String? = try manifest.write(to: destination)
            state.withLock { state in
                state.written = manifest
                state.denial = denial
            }
        }
    }

    /// Returns why the last write was denied, but only once, because each full backup tries again.
    package func takeDenial() -> String? {
        state.withLock { state in
            guard let denial = state.denial, !state.isDenialReported else { return nil }
            state.isDenialReported = true
            return denial
        }
    }
}
