import Curl
import Platform
import Primitives

/// Keeps a poller in step with the sockets that libcurl waits for. A socket's token is its descriptor.
struct CurlSockets {
    /// Whether each socket is registered with the poller, indexed by descriptor.
    private var watched: [Bool] = []
    private var changes: [MultiHandle.SocketChange] = []

    mutating func update(_ poller: borrowing Poller, from multi: inout MultiHandle) {
        multi.takeChanges(into: &changes)
        for change in changes {
            var interest: Poller.Interest = []
            if change.read { interest.insert(.read) }
            if change.write { interest.insert(.write) }
            let socket = Int(change.socket)
            while watched.count <= socket { watched.append(false) }
            if interest.isEmpty {
                poller.remove(number: change.socket)
            } else {
                // Registering the socket fails if libcurl has already closed it. That is safe to ignore,
                // because the transfer then ends by its timeout.
                try? poller.set(
                    number: change.socket, token: UInt64(change.socket), for: interest,
                    isNew: !watched[socket])
            }
            watched[socket] = !interest.isEmpty
        }
    }
}

extension MultiHandle {
    mutating func act(on event: Poller.Ready, at now: Instant) {
        act(
            on: Int32(truncatingIfNeeded: event.token), read: event.isReadable, write: event.isWritable,
            failed: event.hasFailed, at: now)
    }
}
