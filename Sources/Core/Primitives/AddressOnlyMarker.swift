/// A marker property that makes the compiler pass a large, frequently used struct by address.
///
/// Without it, the compiler copies the whole struct for most calls of nonmutating methods. The marker
/// contains an existential, which makes the enclosing struct address-only.
public struct AddressOnlyMarker: Sendable {
    private let nothing: (any Sendable)? = nil

    /// Creates the marker.
    public init() {}
}
