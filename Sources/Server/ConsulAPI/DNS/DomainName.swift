/// A domain name. Its labels are bytes, and keep their case.
package struct DomainName: Hashable, Sendable {
    static let maxLabelBytes = 63, maxEncodedBytes = 255

    var labels: [[UInt8]] = []

    init(labels: [[UInt8]]) { self.labels = labels }

    /// Parses a host name, with or without its final dot, into lower case.
    package init?(_ text: String) {
        labels = text.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false).map {
            $0.map(\.lowercased)
        }
        if labels.last == [] { labels.removeLast() }
        guard !labels.isEmpty, labels.allSatisfy(Self.isHostLabel), encodedSize <= Self.maxEncodedBytes
        else { return nil }
    }

    private static func isHostLabel(_ label: [UInt8]) -> Bool {
        (1...maxLabelBytes).contains(label.count)
            && label.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789-_".utf8.contains)
    }

    package var encodedSize: Int { labels.reduce(1) { $0 + 1 + $1.count } }

    func prepending(_ prefix: String...) -> DomainName {
        DomainName(labels: prefix.map { Array($0.utf8) } + labels)
    }

    /// Returns the labels before `domain` in lower case; nil if the name is outside it.
    func labels(below domain: DomainName) -> [String]? {
        let folded = labels.map { $0.map(\.lowercased) }
        guard folded.suffix(domain.labels.count).elementsEqual(domain.labels) else { return nil }
        return folded.dropLast(domain.labels.count).map { String(decoding: $0, as: UTF8.self) }
    }
}

extension UInt8 {
    fileprivate var lowercased: UInt8 {
        (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(self) ? self | 0x20 : self
    }
}
