// Markers tell an idle store from one whose newest files are missing.
package import Primitives
import Synchronization

/// A small file that records how far the backups of some stores are complete.
///
/// A node overwrites one marker for all of its replicas at each incremental interval, and a closed replica
/// leaves one beside its files. Earlier releases ignore both.
package struct BackupMarker: Equatable, Sendable {
    /// States that the log was copied up to `index`, and that no later entry was committed before `until`.
    package struct Claim: Equatable, Sendable {
        package let history: HistoryID
        package let index: LogIndex
        package let until: WallTime
        /// The digest of the log at `index`; nil below format level 6.
        package fileprivate(set) var digest: UInt64?

        package init(history: HistoryID, index: LogIndex, until: WallTime, digest: UInt64? = nil) {
            self.digest = digest
            self.history = history
            self.index = index
            self.until = until
        }
    }

    package static let maxBytes: Int = 256 << 10
    private static let magic: [UInt8] = Array("parley marker 1\n".utf8)
    private static let suffix: String = ".marker"
    private static let finalSuffix: String = ".final.marker"

    /// The history in whose directory the marker lies. In a node's marker it is that of the root group.
    package let history: HistoryID
    package let claims: [Claim]
    /// Whether the writer's release writes manifests, so that a missing one was lost.
    package private(set) var hasManifests: Bool = true

    package init(history: HistoryID, claims: [Claim]) {
        self.history = history
        self.claims = claims
    }

    package init(decoding bytes: [UInt8]) throws(ByteReaderError) {
        var body: ByteReader = try ChecksummedRecord.open(bytes, magic: Self.magic)
        history = try body.counter()
        var claims: [Claim] = []
        for _ in 0..<(try body.count()) {
            claims.append(
                Claim(
                    history: try body.counter(), index: try body.counter(),
                    until: WallTime(milliseconds: try body.signed())))
        }
        hasManifests = body.isAtEnd ? false : try body.bool()
        for index in claims.indices where !body.isAtEnd {
            if try body.bool() { claims[index].digest = try body.fixed() as UInt64 }
        }
        self.claims = claims
    }

    package static func isMarker(_ name: String) -> Bool { name.hasSuffix(suffix) }

    /// Returns the node that wrote a marker of a history; nil for any other file.
    package static func node(of name: String, in history: HistoryID) -> String? {
        let prefix: String = "\(history)."
        guard name.hasPrefix(prefix), isMarker(name) else { return nil }
        let ending: String = name.hasSuffix(finalSuffix) ? finalSuffix : suffix
        return String(name.dropFirst(prefix.count).dropLast(ending.count))
    }

    package func write(to destination: any BackupDestination, node: String, isFinal: Bool) throws {
        try destination.write(Self.name(of: history, node: node, isFinal: isFinal), bytes: encode())
    }

    package static func name(of history: HistoryID, node: String, isFinal: Bool = false) -> String {
        "\(history).\(node)\(isFinal ? finalSuffix : suffix)"
    }

    func encode() -> [UInt8] {
        var body: ByteWriter = ByteWriter(capacity: MemoryLayout<Claim>.size * (claims.count + 1))
        body.counter(history)
        body.varint(UInt64(claims.count))
        for claim in claims {
            body.counter(claim.history)
            body.counter(claim.index)
            body.signed(claim.until.milliseconds)
        }
        body.bool(hasManifests)
        for claim in claims {
            body.bool(claim.digest != nil)
            if let digest = claim.digest { body.fixed(digest) }
        }
        return ChecksummedRecord.seal(body.bytes, magic: Self.magic)
    }
}

/// Collects the claims of a node's replicas for its next marker.
package final class BackupClaims: Sendable {
    private struct State {
        var claims: [HistoryID: BackupMarker.Claim] = [:]
        var isWriting: Bool = false
    }

    /// The claims of closed replicas stay until this number is reached.
    private static let maxClaims: Int = 2_048

    private let state: Mutex<State> = Mutex(State())

    package init() {}

    /// Records a claim. An earlier claim's time also holds for a later index, so the later time is kept,
    /// unless the clock has been set back.
    package func record(_ claim: BackupMarker.Claim, at now: WallTime) {
        state.withLock { state in
            let old: BackupMarker.Claim = state.claims[claim.history] ?? claim
            state.claims[claim.history] = BackupMarker.Claim(
                history: claim.history, index: max(old.index, claim.index),
                until: old.until > now ? claim.until : max(old.until, claim.until),
                digest: old.index > claim.index ? old.digest : claim.digest
            )
            guard state.claims.count > Self.maxClaims else { return }
            let oldest = state.claims.values.min { ($0.until, $0.history) < ($1.until, $1.history) }
            if let oldest { state.claims[oldest.history] = nil }
        }
    }

    /// Returns the next marker, or nil until ``endWrite()`` has been called for the previous one.
    package func beginWrite(for history: HistoryID) -> BackupMarker? {
        state.withLock { state in
            guard !state.isWriting else { return nil }
            state.isWriting = true
            return BackupMarker(
                history: history, claims: state.claims.values.sorted { $0.history < $1.history })
        }
    }

    package func endWrite() { state.withLock { $0.isWriting = false } }
}
