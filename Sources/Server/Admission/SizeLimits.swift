import Store

/// The sizes that all APIs accept, so that each can read, export and import what another has stored.
package enum SizeLimits {
    /// A larger body is parsed after admission, which charges the time to its client.
    package static let eagerBodyBytes: Int = 1 << 10
    /// Any key may get a lease.
    package static let keyBytes: Int = Store.Limits.leasedKeyBytes
    package static let valueBytes: Int = 3 << 19
    /// Fits the longest key in a path, or in base 64 in a cursor.
    package static let requestLineBytes: Int = 96 << 10
}
