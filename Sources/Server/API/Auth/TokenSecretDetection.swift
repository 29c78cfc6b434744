/// Whether a text has a run of hexadecimal digits that is too long for a token ID, and so may be a secret.
func containsTokenSecret(_ text: some Collection<UInt8>) -> Bool {
    text.split { !Character(Unicode.Scalar($0)).isHexDigit }.contains { $0.count >= 32 }
}
