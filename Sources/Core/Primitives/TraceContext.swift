/// A request's trace context, as defined by the W3C Recommendation "Trace Context".
///
/// A class, so that an untraced request only carries a null pointer.
public final class TraceContext: Sendable {
    /// The upper half of the trace's identifier.
    public let traceHigh: UInt64
    /// The lower half of the trace's identifier.
    public let traceLow: UInt64
    /// The ID of the parent span; never zero.
    public let span: UInt64
    /// Whether the caller may have recorded the trace.
    public let isSampled: Bool
    /// The vendor-specific `tracestate`, as received; empty if there is none.
    public let state: String

    /// The maximum size of ``state`` in bytes. W3C Trace Context (3.3.1.5) asks implementations to propagate
    /// at least this much.
    public static let stateLimit = 512

    /// Creates a context. Returns nil if an ID is zero or the state is invalid.
    public init?(traceHigh: UInt64, traceLow: UInt64, span: UInt64, isSampled: Bool, state: String = "") {
        guard traceHigh | traceLow != 0, span != 0, Self.isState(state) else { return nil }
        self.traceHigh = traceHigh
        self.traceLow = traceLow
        self.span = span
        self.isSampled = isSampled
        self.state = state
    }

    /// Parses a `traceparent`, such as `00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01`, or returns
    /// nil. For later versions, only the fields of version 00 are read (3.2.4).
    public convenience init?(traceparent text: ArraySlice<UInt8>, state: String = "") {
        let dash = UInt8(ascii: "-")
        func isDash(_ offset: Int) -> Bool { text[text.startIndex + offset] == dash }
        func number(_ offset: Int, digits: Int) -> UInt64? {
            var number: UInt64 = 0
            for byte in text[(text.startIndex + offset)..<(text.startIndex + offset + digits)] {
                switch byte {
                case UInt8(ascii: "0")...UInt8(ascii: "9"):
                    number = number << 4 | UInt64(byte - UInt8(ascii: "0"))
                case UInt8(ascii: "a")...UInt8(ascii: "f"):
                    number = number << 4 | UInt64(byte - UInt8(ascii: "a") + 10)
                default: return nil
                }
            }
            return number
        }
        guard text.count >= 55, isDash(2), isDash(35), isDash(52), let version = number(0, digits: 2),
            version != 0xff, text.count == 55 || (version > 0 && isDash(55)),
            let high = number(3, digits: 16), let low = number(19, digits: 16),
            let span = number(36, digits: 16), let flags = number(53, digits: 2)
        else { return nil }
        self.init(traceHigh: high, traceLow: low, span: span, isSampled: flags & 1 == 1, state: state)
    }

    /// Whether `text` is a valid ``state``. It is not parsed, but must be printable and within the size
    /// limit.
    public static func isState(_ text: String) -> Bool {
        text.utf8.count <= stateLimit && text.utf8.allSatisfy { (32...126).contains($0) || $0 == 9 }
    }

    /// Returns the same trace with a new span ID. Zero becomes 1.
    public func child(_ span: UInt64) -> TraceContext {
        guard
            let child = TraceContext(
                traceHigh: traceHigh, traceLow: traceLow, span: max(1, span), isSampled: isSampled,
                state: state)
        else { preconditionFailure("a valid trace context has become invalid: \(self)") }
        return child
    }

    /// The trace's identifier: 32 hexadecimal digits.
    public var traceID: String { hexadecimal(traceHigh, digits: 16) + hexadecimal(traceLow, digits: 16) }
    /// The span's identifier: 16 hexadecimal digits.
    public var spanID: String { hexadecimal(span, digits: 16) }
    /// The value of the `traceparent` header, in version 00. Flags other than "sampled" are zero, as W3C
    /// Trace Context (3.2.2.5) requires.
    public var traceparent: String { "00-\(traceID)-\(spanID)-\(isSampled ? "01" : "00")" }
}

extension TraceContext: Equatable, CustomStringConvertible {
    /// Whether all parts are equal.
    public static func == (a: TraceContext, b: TraceContext) -> Bool {
        a.traceHigh == b.traceHigh && a.traceLow == b.traceLow && a.span == b.span
            && a.isSampled == b.isSampled && a.state == b.state
    }

    /// The ``traceparent``.
    public var description: String { traceparent }
}
