/// A stored property that makes the compiler pass a large, frequently used struct by address.
///
/// Otherwise the compiler copies the whole struct for most calls of nonmutating methods. A struct that
/// contains an existential is address-only, so it is not copied.
public struct AddressOnlyMarker: Sendable {
    private let nothing: (any Sendable)? = nil

    /// Creates the marker.
    public init() {}
}
