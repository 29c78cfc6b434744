import COpenSSL
import Platform

/// The socket behind OpenSSL's BIO, with a read-ahead buffer.
struct RecordSocket {
    var socket: Int32 = -1
    /// The number of reads on this connection. After enough reads, the connection counts as busy and keeps
    /// its OpenSSL buffers allocated, and counting stops.
    var reads = 0
    var keepsBuffers = false
    /// Whether the server can speak HTTP/2 on this connection.
    var offersHTTP2 = false
    /// The state of the client certificate's verification. Set only during the handshake.
    var verification: TLSSession.Verification?
    /// The client's accepted certificate chain. Set after the handshake, unless the client was asked for a
    /// certificate and sent none.
    var accepted: AcceptedChain?
    /// The bytes that were read from the socket before OpenSSL requested them.
    private var readAhead: [UInt8] = []

    var hasReadAhead: Bool { !readAhead.isEmpty }

    /// Reads the available bytes from the socket into the read-ahead buffer. An end of stream is ignored
    /// here, because OpenSSL's next read will see it.
    mutating func fetch(through buffer: UnsafeMutableRawBufferPointer) {
        guard case .transferred(let count) = Descriptor.receive(into: buffer, from: socket) else { return }
        readAhead.append(contentsOf: UnsafeRawBufferPointer(rebasing: buffer[..<count]))
    }

    private mutating func read(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
        guard hasReadAhead else { return Descriptor.receive(into: buffer, from: socket) }
        let count = min(buffer.count, readAhead.count)
        readAhead.withUnsafeBytes { buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[..<count])) }
        readAhead.removeFirst(count)
        return .transferred(count)
    }
}

extension RecordSocket {
    /// Creates an OpenSSL BIO that reads and writes through `records`. `records` must outlive the BIO.
    static func makeBIO(_ records: UnsafeMutablePointer<RecordSocket>) -> OpaquePointer? {
        guard let method, let bio = BIO_new(method) else { return nil }
        BIO_set_data(bio, records)
        BIO_set_init(bio, 1)
        return bio
    }

    // The BIO method table is never modified after creation, and never freed.
    nonisolated(unsafe) private static let method: OpaquePointer? = {
        guard let method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "records") else {
            return nil
        }
        BIO_meth_set_read(method) { bio, bytes, count in
            let buffer = UnsafeMutableRawBufferPointer(start: bytes, count: Int(count))
            let transfer = RecordSocket.of(bio).pointee.read(into: buffer)
            return RecordSocket.bioResult(transfer, to: bio, BIO_FLAGS_READ)
        }
        BIO_meth_set_write(method) { bio, bytes, count in
            let buffer = UnsafeRawBufferPointer(start: bytes, count: Int(count))
            let transfer = Descriptor.send(buffer, to: RecordSocket.of(bio).pointee.socket)
            return RecordSocket.bioResult(transfer, to: bio, BIO_FLAGS_WRITE)
        }
        BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
        return method
    }()

    static func of(_ bio: OpaquePointer?) -> UnsafeMutablePointer<RecordSocket> {
        BIO_get_data(bio).assumingMemoryBound(to: RecordSocket.self)
    }

    /// Converts an I/O result to the conventions of BIO_read(3) and BIO_should_retry(3).
    private static func bioResult(_ transfer: IOResult, to bio: OpaquePointer?, _ direction: Int32) -> Int32 {
        BIO_clear_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_WRITE | BIO_FLAGS_SHOULD_RETRY)
        switch transfer {
        case .transferred(let count): return Int32(count)
        case .endOfStream: return 0
        case .broken: return -1
        case .blocked:
            BIO_set_flags(bio, direction | BIO_FLAGS_SHOULD_RETRY)
            return -1
        }
    }
}
