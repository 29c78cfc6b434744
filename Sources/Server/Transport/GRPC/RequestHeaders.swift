/// The headers of the request that is arriving on a connection. Values that repeat those of the previous
/// request keep their storage, so a call allocates nothing until it is accepted.
struct RequestHeaders {
    /// The maximum length of a value that is kept.
    private static let maxValueBytes: Int = 4_096

    private(set) var path: [UInt8] = []
    private(set) var metadata: [(index: Int, value: [UInt8])] = []
    private(set) var isPost: Bool = false
    private(set) var isGRPC: Bool = false
    /// All fields, unless the request is a gRPC call.
    private(set) var block: HeaderBlock = HeaderBlock()
    private let keptNames: [StaticString]
    private var hasPath: Bool = false
    private var keptCount: Int = 0

    init(keeping names: [StaticString]) { keptNames = names }

    mutating func begin() {
        isPost = false
        isGRPC = false
        hasPath = false
        keptCount = 0
        block.reset()
    }

    mutating func append(_ name: UnsafeBufferPointer<UInt8>, _ value: UnsafeBufferPointer<UInt8>) {
        if name.equals(":path") {
            hasPath = true
            Self.store(value, in: &path)
        } else if name.equals(":method") {
            isPost = value.equals("POST")
        } else if name.equals("content-type") {
            let hasType: Bool = value.equals("application/grpc") || value.equals("application/grpc+proto")
            if hasType, isPost { isGRPC = true }
        } else if let index = keptNames.firstIndex(where: name.equals),
            !(0..<keptCount).contains(where: { metadata[$0].index == index })
        {
            if keptCount == metadata.count { metadata.append((index, [])) }
            metadata[keptCount].index = index
            Self.store(value, in: &metadata[keptCount].value)
            keptCount += 1
        }
        if !isGRPC { block.append(name, value) }
    }

    /// Drops what remains of the previous request.
    mutating func end() {
        if !hasPath { path = [] }
        metadata.removeLast(metadata.count - keptCount)
    }

    private static func store(_ value: UnsafeBufferPointer<UInt8>, in bytes: inout [UInt8]) {
        let kept: UnsafeBufferPointer<UInt8> = UnsafeBufferPointer(rebasing: value.prefix(maxValueBytes))
        guard !bytes.elementsEqual(kept) else { return }
        bytes.removeAll(keepingCapacity: true)
        bytes.append(contentsOf: kept)
    }
}

extension UnsafeBufferPointer<UInt8> {
    fileprivate func equals(_ text: StaticString) -> Bool {
        count == text.utf8CodeUnitCount
            && elementsEqual(UnsafeBufferPointer(start: text.utf8Start, count: count))
    }
}
