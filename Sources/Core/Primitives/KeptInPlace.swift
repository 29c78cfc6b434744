/// A member for large values that are asked something for each request or turn.
///
/// The compiler copies such a value whole for most calls of a method that changes nothing. One that holds an
/// existential can't be loaded into registers, so its address is passed instead.
public struct KeptInPlace: Sendable {
    private let nothing: (any Sendable)? = nil

    /// It holds nothing.
    public init() {}
}
