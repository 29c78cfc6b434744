import COpenSSL
public import Platform
import Synchronization

/// The encryption of one connection, which writes to a socket that somebody else closes.
///
/// It can't be copied, so it belongs to one thread at a time. That is all that OpenSSL needs, and why it may
/// be sent from one to another unchecked.
public struct TLSSession: ~Copyable, @unchecked Sendable {
    private let pointer: OpaquePointer
    private let records: UnsafeMutablePointer<RecordSocket>

    init?(_ context: Context) {
        guard let pointer = SSL_new(context.pointer) else { return nil }
        let records = UnsafeMutablePointer<RecordSocket>.allocate(capacity: 1)
        guard let bio = RecordSocket.makeBIO(records) else {
            records.deallocate()
            SSL_free(pointer)
            return nil
        }
        records.initialize(to: RecordSocket())
        SSL_set_bio(pointer, bio, bio)
        self.pointer = pointer
        self.records = records
    }

    /// How many sessions keep their buffers.
    fileprivate static let keepers = Atomic<Int>(0)

    deinit {
        if records.pointee.keepsBuffers { Self.keepers.subtract(1, ordering: .relaxed) }
        SSL_free(pointer)
        records.deinitialize(count: 1).deallocate()
    }

    /// The session for whoever can't borrow it; good for as long as it lives.
    public struct Reference {
        fileprivate let pointer: OpaquePointer
        fileprivate let records: UnsafeMutablePointer<RecordSocket>
    }

    /// The session for whoever can't borrow it.
    public var reference: Reference { Reference(pointer: pointer, records: records) }

    /// From now on it reads from this socket, and writes to it.
    func use(_ socket: Int32) { records.pointee.socket = socket }

    /// How far a handshake is.
    enum Progress: Equatable {
        case done
        case wantsRead
        case wantsWrite
        case failed
    }

    /// Goes on with the handshake as far as it goes.
    func shakeHands() -> Progress {
        ERR_clear_error()
        let answer = SSL_accept(pointer)
        guard answer != 1 else { return .done }
        switch SSL_get_error(pointer, answer) {
        case SSL_ERROR_WANT_READ: return .wantsRead
        case SSL_ERROR_WANT_WRITE: return .wantsWrite
        default: return .failed
        }
    }

    /// Who the client is, if it has shown a certificate that holds.
    var certificate: ClientCertificate? {
        guard let found = SSL_get1_peer_certificate(pointer) else { return nil }
        defer { X509_free(found) }
        return ClientCertificate(found)
    }
}

extension TLSSession.Reference {
    /// Reads what has come, into a buffer of three records (48 KiB) at least. What was taken from the kernel
    /// is in it then, but for a part of a record, whose rest a poller reports.
    public func receive(into buffer: UnsafeMutableRawBufferPointer) -> Transfer {
        precondition(buffer.count >= 3 * Self.longestRecord)
        if !records.pointee.keepsBuffers { noteRead() }
        var total = 0
        repeat {
            // Otherwise each record takes two calls of the kernel. After the first, only what is here already
            // and the rest of its last record is taken, for which there is room.
            SSL_set_read_ahead(pointer, total == 0 ? 1 : 0)
            let answer = SSL_read(
                pointer, buffer.baseAddress.map { $0 + total }, Int32(clamping: buffer.count - total))
            guard answer > 0 else { return total > 0 ? .moved(total) : failure(answer) }
            total += Int(answer)
        } while SSL_has_pending(pointer) == 1 || records.pointee.hasFetched
        return .moved(total)
    }

    /// Takes up to 2 KiB from the kernel, for the ``receive(into:)`` that has to follow. To decrypt for many
    /// connections in a row is cheaper than between calls of the kernel.
    public func fetch(through buffer: UnsafeMutableRawBufferPointer) {
        records.pointee.fetch(through: .init(rebasing: buffer[..<2_048]))
    }

    /// To get and free buffers for each record is dear. So connections that are used much keep theirs, 33 KiB
    /// each, as long as there are no more than 256 of them.
    private func noteRead() {
        records.pointee.reads += 1
        guard records.pointee.reads % 256 == 0, TLSSession.keepers.load(ordering: .relaxed) < 256 else {
            return
        }
        TLSSession.keepers.add(1, ordering: .relaxed)
        records.pointee.keepsBuffers = true
        parley_tls_keep_buffers(pointer)
    }

    /// Whether the client has said that nothing more will come.
    public var hasEnded: Bool { SSL_get_shutdown(pointer) & SSL_RECEIVED_SHUTDOWN != 0 }

    private static let longestRecord = 16 * 1024

    /// Writes what the socket takes. What it did not take must be offered again, with more behind it perhaps.
    public func send(_ buffer: UnsafeRawBufferPointer) -> Transfer {
        var total = 0
        while total < buffer.count {
            let answer = SSL_write(
                pointer, buffer.baseAddress.map { $0 + total }, Int32(clamping: buffer.count - total))
            guard answer > 0 else {
                return total > 0 ? .moved(total) : failure(answer)
            }
            total += Int(answer)
        }
        return .moved(total)
    }

    /// Tells the client that nothing more will come, as far as the socket takes it now.
    public func finishSending() {
        _ = SSL_shutdown(pointer)
        ERR_clear_error()
    }

    /// The thread's queue of errors may hold those of other connections: to empty it before each record would
    /// cost too much. Without it, what is neither a wait nor an end still shows as something else.
    private func failure(_ answer: Int32) -> Transfer {
        ERR_clear_error()
        return switch SSL_get_error(pointer, answer) {
        case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE: .blocked
        case SSL_ERROR_ZERO_RETURN: .ended
        default: .broken(0)
        }
    }
}
