// The application's work that an I/O thread can do for its connections.

public import HTTP

/// What the application has made of a request, without any state of its event loop.
public protocol ParsedRequest: AnyObject, Sendable {}

/// A response whose content is decided, but has yet to be rendered.
public struct PendingResponse: Sendable {
    /// The approximate size of the body, which counts as output from now on.
    public let bodyBytes: Int
    /// Renders the response on any thread.
    public let render: @Sendable () -> Response

    /// Creates a pending response.
    public init(bodyBytes: Int, render: @escaping @Sendable () -> Response) {
        self.bodyBytes = bodyBytes
        self.render = render
    }
}
