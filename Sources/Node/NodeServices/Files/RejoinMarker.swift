import Platform
import Primitives
import Storage

/// Keeps a member's URL while an expired host has no data, so that it can't start a cluster of its own.
package struct RejoinMarker {
    private static let maxBytes: Int = 4_096

    private let file: RecordFile

    package init(in directory: String) { file = RecordFile(directory: directory, name: "rejoining") }

    package var url: String? {
        file.read(upTo: Self.maxBytes) { String(decoding: try $0.sized(), as: UTF8.self) }
    }

    package func write(url: String) throws { try file.write(isDurable: true) { $0.sized(Array(url.utf8)) } }

    package func remove() { if url != nil { try? Files.remove(file.path) } }
}
