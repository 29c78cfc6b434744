import COpenSSL
import Platform
import Primitives

// A certificate from before a user's removal must be told from one that was issued a moment after it. The
// start of validity is too coarse for that, and is backdated. So Parley's serial numbers begin with the time,
// as a UUID of version 7 does.

extension Certificate {
    /// How long before its issue a certificate becomes valid, to allow for clock skew.
    private static let backdatingSeconds: Int64 = 3_600
    /// The first byte of a serial number, which keeps it positive and of one length.
    private static let serialMarker: UInt8 = 0x50
    private static let timeBytes: Int = 6
    private static let randomBytes: Int = 9

    /// Sets the serial number and the start of validity. Returns whether that succeeded.
    func markAsIssuedNow() -> Bool {
        let time: WallTime = Clock.wallTime()
        var serial: [UInt8] = [Self.serialMarker]
        serial += withUnsafeBytes(of: time.milliseconds.bigEndian) { [UInt8]($0.suffix(Self.timeBytes)) }
        for _ in 0..<Self.randomBytes { serial.append(UInt8.random(in: .min ... .max)) }
        let start: Int = Int(time.milliseconds / 1_000 - Self.backdatingSeconds)
        return ASN1_STRING_set(X509_get_serialNumber(pointer), serial, Int32(serial.count)) == 1
            && ASN1_TIME_set(X509_getm_notBefore(pointer), start) != nil
    }

    /// For another issuer's certificate, this is the start of validity.
    var issuedAt: WallTime {
        let number = X509_get0_serialNumber(pointer)
        let serial: [UInt8] = Array(
            UnsafeBufferPointer(start: ASN1_STRING_get0_data(number), count: Int(ASN1_STRING_length(number))))
        let time: Int64 = serial.dropFirst().prefix(Self.timeBytes).reduce(0) { $0 << 8 | Int64($1) }
        let start: WallTime = notBefore
        let isOwn: Bool =
            serial.first == Self.serialMarker
            && time / 1_000 - Self.backdatingSeconds == start.milliseconds / 1_000
        return isOwn ? WallTime(milliseconds: time) : start
    }
}
