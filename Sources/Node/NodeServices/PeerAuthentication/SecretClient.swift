package import Curl
import Primitives
import Store

/// Blocking requests to a peer's ``PeerKeyring/path``.
package struct SecretClient: ~Copyable {
    package enum Reply: Equatable {
        case offer(SecretOffer)
        case noSecret
        /// The peer requires a cluster key or a certificate that this node does not have.
        case rejected
        case failed(String)
    }

    private var client: HTTPClient
    private let keyring: PeerKeyring
    private let name: String

    package init(_ keyring: PeerKeyring, name: String, files: ClientFiles) {
        client = HTTPClient(files: files)
        (self.keyring, self.name) = (keyring, name)
    }

    package mutating func offer(at url: String) -> Reply {
        do throws(CurlError) {
            let response = try perform("GET", url)
            if response.status == 204 { return .noSecret }
            if response.status == 403, response.field("parley-node") != nil { return .rejected }
            return SecretOffer(decoding: response.body).map { .offer($0) }
                ?? .failed("status \(response.status)")
        } catch {
            return .failed(error.reason)
        }
    }

    /// Requests delivery of the offered secret, and returns the HTTP status.
    ///
    /// If the source is not a known member, its secret gets the lowest precedence, so that it can't replace
    /// the cluster's secret.
    package mutating func request(_ offer: SecretOffer, from url: String, isMember: Bool) -> Int? {
        var offer = offer
        if !isMember {
            offer.summary.createdAt = .max
            offer.summary.isConfidential = false
            offer.summary.epoch = 0
        }
        keyring.expect(offer)
        return (try? perform("POST", url, Array(name.utf8)))?.status
    }

    /// Sends the secret to a member. Failures are ignored, because the member will ask again.
    mutating func deliver(_ secret: PeerSecret, to url: String) {
        let file: PeerSecretFile = PeerSecretFile(secret: secret, isRequired: keyring.isRequired)
        // The recipient of a first secret has its metadata from the offer.
        _ = try? perform("PUT", url, secret.predecessors.isEmpty ? secret.text.bytes : file.encode())
    }

    private mutating func perform(
        _ method: String, _ url: String, _ body: [UInt8]? = nil
    ) throws(CurlError) -> CurlResponse {
        var call = CurlRequest(method, url + PeerKeyring.path, body: body)
        (call.connectTimeout, call.timeout, call.responseLimit) = (.seconds(1), .seconds(2), 1 << 16)
        call.headers = keyring.headers
        return try client.perform(call)
    }
}
