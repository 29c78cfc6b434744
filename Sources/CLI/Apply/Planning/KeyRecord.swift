import JSON
import ParleyClient

/// A key that lists the keys that an owner has created, adopted or lost in the same transaction.
///
/// An entry counts only for a key with its creation revision, so a key that was deleted and created by hand
/// is not owned.
struct KeyRecord {
    struct Entry: Equatable {
        let key: String
        /// Nil if the key was created together with the record.
        var creation: UInt64?
        /// Whether another owner has adopted the key.
        var isReleased: Bool = false

        var json: JSONValue {
            guard let creation else { return .string(key) }
            return .object([
                .init("key", .string(key)), .init("create_revision", .integer(Int64(clamping: creation))),
                .init("released", .bool(isReleased)),
            ])
        }
    }

    static let prefix: String = ".apply:"

    let name: [UInt8]
    let revision: UInt64
    let entries: [Entry]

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
        let elements: [JSONValue] = item["version"]?.integer == 1 ? value?.elements ?? [] : []
        entries = elements.prefix(KeyPlanner.maxKeys).compactMap { (element: JSONValue) -> Entry? in
            guard let key = element.string ?? element["key"]?.string, !key.hasPrefix(Self.prefix) else {
                return nil
            }
            return Entry(
                key: key, creation: element["create_revision"]?.unsigned,
                isReleased: element["released"]?.bool == true)
        }
    }

    var owner: String {
        let rest: ArraySlice<UInt8> = name.dropFirst(Self.prefix.utf8.count)
        return String(decoding: rest.prefix { $0 != UInt8(ascii: ":") }, as: UTF8.self)
    }

    func describes(_ item: JSONValue, with entry: Entry) -> Bool {
        item.number("create_revision") == entry.creation ?? revision
    }

    /// Whether the record's transaction has created or last written the key. A forged record can show that
    /// only for keys that its author could write.
    func wasWritten(with item: JSONValue) -> Bool {
        item.number("create_revision") == revision || item.number("revision") == revision
    }

    /// Returns an unused name that belongs to a store. It takes one attempt per shard on average.
    static func newName(owner: String, in store: String, of layout: Layout) -> [UInt8] {
        var name: [UInt8]
        repeat {
            name = Array((prefix(of: owner) + String(UInt64.random(in: 0...UInt64.max), radix: 16)).utf8)
        } while layout.store(of: name) != store
        return name
    }
}
