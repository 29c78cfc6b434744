import CLISupport
import JSON

/// The size of what has been parsed, with aliases expanded. It bounds the memory and time of all later steps.
struct InputSize {
    static let maxBytes: Int = 16 << 20
    static let maxValues: Int = 500_000
    static let maxDepth: Int = JSONReader.depthLimit

    var bytes: Int = 0
    var values: Int = 0

    mutating func add(bytes: Int, values: Int = 1, at location: Location) throws {
        self.bytes += bytes
        self.values += values
        guard self.bytes <= Self.maxBytes, self.values <= Self.maxValues else {
            throw location.failure(
                "the input exceeds \(Self.maxBytes >> 20) MiB or \(Self.maxValues) values, "
                    + "with aliases expanded")
        }
    }
}
