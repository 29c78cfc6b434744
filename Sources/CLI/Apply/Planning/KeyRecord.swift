import JSON
import ParleyClient

/// A key that lists the keys that were created in the same transaction as itself.
///
/// It counts only for a key with its own creation revision. A forged record can therefore name only keys that
/// its author could write, and a key that was deleted and created by hand is not owned.
struct KeyRecord {
    static let prefix: String = ".apply:"

    let name: [UInt8]
    let revision: UInt64
    let keys: [String]

    static func prefix(of owner: String) -> String { "\(prefix)\(owner):" }

    /// Parses an item of a listing. A record that was edited lists nothing.
    init?(_ item: Tree) {
        guard let name = item["key"]?.text, let revision = item["revision"]?.text.flatMap({ UInt64($0) })
        else {
            return nil
        }
        self.name = Array(name.utf8)
        self.revision = revision
        let value: JSONValue? = try? JSONValue(parsing: item["value"]?.text ?? "")
        keys = item["version"]?.integer == 1 ? value?.elements?.compactMap(\.string) ?? [] : []
    }

    var owner: String {
        let rest: ArraySlice<UInt8> = name.dropFirst(Self.prefix.utf8.count)
        return String(decoding: rest.prefix { $0 != UInt8(ascii: ":") }, as: UTF8.self)
    }

    func owns(_ item: JSONValue) -> Bool { item.number("create_revision") == revision }

    /// Returns an unused name that belongs to a store. It takes one attempt per shard on average.
    static func newName(owner: String, in store: String, of layout: Layout) -> [UInt8] {
        var name: [UInt8]
        repeat {
            name = Array((prefix(of: owner) + String(UInt64.random(in: 0...UInt64.max), radix: 16)).utf8)
        } while layout.store(of: name) != store
        return name
    }
}
