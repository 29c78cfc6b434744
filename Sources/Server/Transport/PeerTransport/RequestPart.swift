/// Names a part of a large request that travels without a channel. Proxies limit the size of a body: nginx,
/// by default, to 1 MiB.
///
/// The parts go to ``path`` in order, except for the last, which goes to the request's own target.
package struct RequestPart: Equatable {
    package static let path: String = "/peer/part"
    package static var header: StaticString { "parley-part" }
    /// The size of every part but the first, so that only bodies of this size need to be checked.
    package static let bytes: Int = 512 << 10

    /// The same for all parts of a request, and unpredictable.
    package let upload: UInt64
    package let offset: Int

    var headerLine: String { "\(Self.header): \(upload)-\(offset)" }
}

extension RequestPart {
    package init?(field: String) {
        let numbers: [Substring] = field.split(separator: "-", omittingEmptySubsequences: false)
        guard numbers.count == 2, let upload = UInt64(numbers[0]), let offset = Int(numbers[1]) else {
            return nil
        }
        self.init(upload: upload, offset: offset)
    }
}
