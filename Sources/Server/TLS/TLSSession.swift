import COpenSSL
public import Platform
import Primitives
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
        records.pointee.verification = Verification(policy: context.policy)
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
        /// Without a reason if the client just went away.
        case failed(String?)
    }

    /// Goes on with the handshake as far as it goes.
    func shakeHands() -> Progress {
        ERR_clear_error()
        let answer = SSL_accept(pointer)
        guard answer != 1 else { return .done }
        switch SSL_get_error(pointer, answer) {
        case SSL_ERROR_WANT_READ: return .wantsRead
        case SSL_ERROR_WANT_WRITE: return .wantsWrite
        default:
            let reason = TLSError.takeReason()
            if let error = records.pointee.verification?.error {
                return .failed("the client's certificate was rejected: \(error)")
            }
            return .failed(reason == "unexpected eof while reading" ? nil : reason)
        }
    }

    /// The verification of the client's certificate.
    struct Verification {
        let policy: TrustPolicy
        var chain: [Certificate] = []
        var verdict: TrustPolicy.Verdict?
        var error: VerificationError?
    }

    /// Returns the `SSL` whose peer an `X509_STORE_CTX` verifies.
    static func connection(verifiedIn context: OpaquePointer?) -> OpaquePointer? {
        OpaquePointer(X509_STORE_CTX_get_ex_data(context, SSL_get_ex_data_X509_STORE_CTX_idx()))
    }

    /// The callback of `SSL_CTX_set_cert_verify_callback`.
    static func verifyClient(_ context: OpaquePointer?) -> Int32 {
        let records = RecordSocket.of(SSL_get_rbio(connection(verifiedIn: context)))
        guard var verification = records.pointee.verification else { return 0 }
        defer { records.pointee.verification = verification }
        verification.chain = Certificate.presented(in: context)
        do throws(VerificationError) {
            verification.verdict = try verification.policy.verifyClient(verification.chain)
            return 1
        } catch {
            verification.error = error
            X509_STORE_CTX_set_error(context, error.code)
            return 0
        }
    }

    /// Registers the client's certificate after the handshake. Returns nil if it has sent none.
    func register(in open: inout OpenCertificates) -> (leaf: Certificate, identity: ClientCertificate?)? {
        guard let done = records.pointee.verification.take() else { return nil }
        if !done.policy.requestsCertificates {
            records.pointee.accepted = open.add([], TrustPolicy.Verdict(), by: done.policy, at: Clock.now())
        }
        guard let verdict = done.verdict, let leaf = done.chain.first else { return nil }
        records.pointee.accepted = open.add(done.chain, verdict, by: done.policy, at: Clock.now())
        return (leaf, verdict.identity)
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

    /// Whether the client's certificate has expired, was revoked or has lost its authority.
    public var isWithdrawn: Bool { records.pointee.accepted?.isWithdrawn.load(ordering: .acquiring) == true }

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
