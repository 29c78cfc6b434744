import COpenSSL
public import Platform
import Primitives
import Synchronization

/// The TLS state of one connection. The session does not own the socket.
///
/// The unchecked `Sendable` conformance is safe: the type is noncopyable, so only one thread can use a
/// session at a time, which is all that OpenSSL requires.
public struct TLSSession: ~Copyable, @unchecked Sendable {
    private let pointer: OpaquePointer
    private let records: UnsafeMutablePointer<RecordSocket>

    init?(_ context: TLSContext) {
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

    /// The number of sessions that keep their OpenSSL buffers allocated between records.
    fileprivate static let sessionsKeepingBuffers = Atomic<Int>(0)

    deinit {
        if records.pointee.keepsBuffers { Self.sessionsKeepingBuffers.subtract(1, ordering: .relaxed) }
        SSL_free(pointer)
        records.deinitialize(count: 1).deallocate()
    }

    /// An unowned reference for code that can't borrow the session. It is valid while the session is alive.
    public struct Reference {
        fileprivate let pointer: OpaquePointer
        fileprivate let records: UnsafeMutablePointer<RecordSocket>
    }

    /// An unowned reference to this session.
    public var reference: Reference { Reference(pointer: pointer, records: records) }

    /// Sets the socket for all further reads and writes.
    func use(_ socket: Int32) { records.pointee.socket = socket }

    func offerHTTP2() { records.pointee.offersHTTP2 = true }

    /// The callback of `SSL_CTX_set_alpn_select_cb`. A proxy offers both versions, and gRPC needs HTTP/2.
    static func selectProtocol(
        _ session: OpaquePointer?, _ selected: UnsafeMutablePointer<UnsafePointer<UInt8>?>?,
        _ length: UnsafeMutablePointer<UInt8>?, _ offered: UnsafePointer<UInt8>?, _ count: UInt32
    ) -> Int32 {
        guard RecordSocket.of(SSL_get_rbio(session)).pointee.offersHTTP2 else { return SSL_TLSEXT_ERR_NOACK }
        let supported: StaticString = "\u{2}h2\u{8}http/1.1"
        var match: UnsafeMutablePointer<UInt8>?
        let result = SSL_select_next_proto(
            &match, length, supported.utf8Start, UInt32(supported.utf8CodeUnitCount), offered, count)
        guard result == OPENSSL_NPN_NEGOTIATED else { return SSL_TLSEXT_ERR_NOACK }
        selected?.pointee = UnsafePointer(match)
        return SSL_TLSEXT_ERR_OK
    }

    /// The callback of `SSL_CTX_set_cert_cb`, for a node with the operator's certificate and the secret's.
    static func selectCertificate(_ session: OpaquePointer?) -> Int32 {
        let policy: TrustPolicy? = RecordSocket.of(SSL_get_rbio(session)).pointee.verification?.policy
        return policy?.cluster?.identity.presentIfRequested(on: session) ?? 1
    }

    /// The state of a handshake.
    enum Progress: Equatable {
        case done
        case wantsRead
        case wantsWrite
        /// The handshake failed for the given reason, which is nil if the client simply disconnected.
        case failed(String?)
    }

    /// Advances the handshake as far as possible without blocking.
    func continueHandshake() -> Progress {
        ERR_clear_error()
        let result = SSL_accept(pointer)
        guard result != 1 else { return .done }
        switch SSL_get_error(pointer, result) {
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

    /// After the handshake, adds the client's certificate to `open` so that it is re-verified later. Returns
    /// nil if the client sent no certificate.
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
    /// Decrypts the available data into `buffer`, which must hold at least three TLS records (48 KiB). No
    /// complete record stays buffered in OpenSSL, so the caller can rely on the poller to report further
    /// data.
    public func receive(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
        precondition(buffer.count >= 3 * Self.maxRecordBytes)
        if !records.pointee.keepsBuffers { recordRead() }
        var total = 0
        repeat {
            // Enable OpenSSL's read-ahead for the first record only, where it saves a system call. Later
            // reads then just finish the records that are already buffered, and those are sure to fit in
            // `buffer`.
            SSL_set_read_ahead(pointer, total == 0 ? 1 : 0)
            let result = SSL_read(
                pointer, buffer.baseAddress.map { $0 + total }, Int32(clamping: buffer.count - total))
            guard result > 0 else { return total > 0 ? .transferred(total) : failure(result) }
            total += Int(result)
        } while SSL_has_pending(pointer) == 1 || records.pointee.hasReadAhead
        return .transferred(total)
    }

    /// Reads up to 2 KiB of ciphertext from the socket without decrypting it. A call of ``receive(into:)``
    /// must follow. Reading many sockets first and then decrypting them all is faster than alternating the
    /// two.
    public func fetch(through buffer: UnsafeMutableRawBufferPointer) {
        records.pointee.fetch(through: .init(rebasing: buffer[..<2_048]))
    }

    /// Counts a read, to detect a busy connection. Up to 256 busy connections keep their OpenSSL buffers (33
    /// KiB each) between records, because reallocating them is expensive.
    private func recordRead() {
        records.pointee.reads += 1
        guard records.pointee.reads % 256 == 0,
            TLSSession.sessionsKeepingBuffers.load(ordering: .relaxed) < 256
        else {
            return
        }
        TLSSession.sessionsKeepingBuffers.add(1, ordering: .relaxed)
        records.pointee.keepsBuffers = true
        parley_tls_keep_buffers(pointer)
    }

    /// Whether the client's certificate has expired, was revoked, or was issued by an authority that is no
    /// longer trusted.
    public var isWithdrawn: Bool { records.pointee.accepted?.isWithdrawn.load(ordering: .acquiring) == true }

    /// The total bytes of ciphertext that were decrypted.
    public var receivedBytes: Int { Int(BIO_number_read(SSL_get_rbio(pointer))) }

    /// Whether the client has sent close_notify.
    public var hasEnded: Bool { SSL_get_shutdown(pointer) & SSL_RECEIVED_SHUTDOWN != 0 }

    private static let maxRecordBytes = 16 * 1024

    /// Encrypts and writes as many bytes as the socket accepts. The next call must start with the bytes that
    /// were not written, and may append more.
    public func send(_ buffer: UnsafeRawBufferPointer) -> IOResult {
        var total = 0
        while total < buffer.count {
            let result = SSL_write(
                pointer, buffer.baseAddress.map { $0 + total }, Int32(clamping: buffer.count - total))
            guard result > 0 else {
                return total > 0 ? .transferred(total) : failure(result)
            }
            total += Int(result)
        }
        return .transferred(total)
    }

    /// Sends close_notify, if the socket accepts it without blocking.
    public func finishSending() {
        _ = SSL_shutdown(pointer)
        ERR_clear_error()
    }

    /// Classifies a failed read or write as would-block, clean close or real failure. OpenSSL's per-thread
    /// error queue may hold other connections' errors, because clearing it before each record is too slow. So
    /// the queue is cleared here and not used for the classification.
    private func failure(_ result: Int32) -> IOResult {
        ERR_clear_error()
        return switch SSL_get_error(pointer, result) {
        case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE: .blocked
        case SSL_ERROR_ZERO_RETURN: .endOfStream
        default: .broken(0)
        }
    }
}
