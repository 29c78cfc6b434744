// Key comparison for `SortedMap`, in lexicographic byte order. It compares eight bytes at a time, which is
// faster than the standard library's bytewise comparison.

/// A borrowed key in a sorted map.
///
/// It points into an element, or into the bytes being searched for, and must not outlive them.
@unsafe struct SearchKey {
    var text: UnsafeRawBufferPointer

    init(_ text: UnsafeRawBufferPointer) { unsafe self.text = unsafe text }

    /// Compares two keys: negative if `a` sorts first, zero if they are equal, positive otherwise. The first
    /// `start` bytes are skipped, and must exist and be equal in both.
    static func compare(_ a: SearchKey, _ b: SearchKey, from start: Int = 0) -> Int {
        unsafe compare(a.text, b.text, from: start)
    }

    /// Returns a negative number if `a` sorts before `b`.
    static func compare(
        _ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer, from start: Int = 0
    ) -> Int {
        let shared = unsafe commonPrefixLength(a, b, from: start)
        if shared < min(a.count, b.count) { return unsafe a[shared] < b[shared] ? -1 : 1 }
        return a.count == b.count ? 0 : a.count < b.count ? -1 : 1
    }

    /// Returns the length of the common prefix of `a` and `b`, up to `limit`. The first `start` bytes are
    /// known to be equal.
    @inline(__always) static func commonPrefixLength(
        _ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer, from start: Int = 0, limit: Int = .max
    ) -> Int {
        let shared = min(a.count, b.count, limit)
        var offset = start
        while offset < shared {
            // Compare eight bytes at a time. The last load may overlap the previous one.
            guard shared >= 8 else { break }
            let from = min(offset, shared - 8)
            let x = unsafe a.loadUnaligned(fromByteOffset: from, as: UInt64.self)
            let y = unsafe b.loadUnaligned(fromByteOffset: from, as: UInt64.self)
            if x != y { return from + (x ^ y).littleEndian.trailingZeroBitCount / 8 }
            offset = from + 8
        }
        while offset < shared, unsafe a[offset] == b[offset] { offset += 1 }
        return offset
    }

    /// Returns the eight bytes after the first `skipped` as a big-endian integer, padded with zeros.
    static func prefix(of text: UnsafeRawBufferPointer, skipping skipped: Int) -> UInt64 {
        let remaining = text.count - skipped
        if remaining >= 8 {
            return unsafe text.loadUnaligned(fromByteOffset: skipped, as: UInt64.self).bigEndian
        }
        var prefix: UInt64 = 0
        var offset = 0
        while offset < remaining {
            unsafe prefix |= UInt64(text[skipped + offset]) << UInt64(56 - 8 * offset)
            offset += 1
        }
        return prefix
    }
}

/// Defines a map's element type and how to get an element's key.
protocol SortOrder {
    associatedtype Element: AnyObject
    /// Returns the element's key, which is valid as long as the element is alive.
    static func searchKey(of element: Element) -> SearchKey
}

/// The separator key between two children of a B+tree node. It stores its own shortest possible copy of the
/// bytes, so that it keeps no element alive.
final class Separator: ManagedBuffer<Int, UInt8> {
    /// Returns the shortest key that is above `left` and not above `right`.
    static func between(_ left: SearchKey, _ right: SearchKey) -> Separator {
        let shared = unsafe SearchKey.commonPrefixLength(left.text, right.text, limit: .max)
        let text = unsafe UnsafeRawBufferPointer(rebasing: right.text[...shared])
        let buffer = Separator.create(minimumCapacity: text.count) { _ in text.count }
        unsafe buffer.withUnsafeMutablePointerToElements {
            unsafe UnsafeMutableRawBufferPointer(start: $0, count: text.count).copyMemory(from: text)
        }
        return unsafe unsafeDowncast(buffer, to: Separator.self)
    }

    var searchKey: SearchKey {
        unsafe withUnsafeMutablePointers { count, bytes in
            unsafe SearchKey(UnsafeRawBufferPointer(start: bytes, count: count.pointee))
        }
    }
}
