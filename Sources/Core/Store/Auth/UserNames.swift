extension Access {
    package static let userNameRule: String =
        "must consist of at most 128 bytes of letters (in Unicode's form NFC), digits, apostrophes, "
        + "'#', '+', '-', '_', '.' and '@'"

    /// Unlike other names, those of users come from directories: Entra's guests have a `#`.
    package static func isValidUserName(_ name: String) -> Bool {
        (1...128).contains(name.utf8.count) && name.isComposed
            && name.unicodeScalars.allSatisfy { scalar in
                guard !scalar.isASCII else { return scalar == "#" || isValidName(String(scalar)) }
                switch scalar.properties.generalCategory {
                case .uppercaseLetter, .lowercaseLetter, .titlecaseLetter, .modifierLetter, .otherLetter,
                    .nonspacingMark, .spacingMark, .decimalNumber:
                    return !scalar.properties.isDefaultIgnorableCodePoint
                default: return false
                }
            }
    }
}

extension String {
    /// Whether the text is in normalization form C. Dictionaries equate all spellings of a name, but rows
    /// don't, so only this one may name a user.
    package var isComposed: Bool { utf8.allSatisfy { $0 < 128 } || _nfcCodeUnits.elementsEqual(utf8) }
}
