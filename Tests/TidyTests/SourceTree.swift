// Access to the repository's files. Uses only the C library, so that the tests start quickly.

import Glibc
import Testing

/// A file of the repository.
struct SourceFile: Sendable {
    /// The path relative to the repository root.
    let path: String
    let text: String
    /// The lines without line feeds. Reports number them from 1.
    let lines: [Substring]

    init(path: String, text: String) {
        self.path = path
        self.text = text
        self.lines = text.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
            .map { Substring($0) }
    }

    /// Searches bytes, which is much faster than the search for characters in `String.contains`.
    func mentions(_ part: String) -> Bool { strstr(text, part) != nil }

    var name: String { String(path.split(separator: "/").last ?? "") }
    /// The file's target, if it is below `Sources`: the directory inside a layer's directory.
    var target: String { String(path.split(separator: "/").dropFirst(2).first ?? "") }
    var isSwift: Bool { path.hasSuffix(".swift") }
}

/// The repository that this file is in.
enum Repository {
    static let root: String = {
        let parts = String(#filePath).split(separator: "/")
        return "/" + parts.dropLast(3).joined(separator: "/")
    }()

    static let sources = files(under: "Sources")
    /// Without the compressed fixtures of earlier releases, which are not text.
    static let tests = files(under: "Tests").filter { !$0.path.hasSuffix(".xz") }
    static let targets = list("Sources").filter { $0 != "Manual" }.flatMap { list("Sources/\($0)") }.sorted()

    /// Every text file below a directory, sorted by path. Images are skipped.
    static func files(under directory: String) -> [SourceFile] {
        list(directory).filter { !$0.hasSuffix(".png") }.flatMap { name -> [SourceFile] in
            let path = "\(directory)/\(name)"
            if let text = read(path) { return [SourceFile(path: path, text: text)] }
            return files(under: path)
        }
    }

    /// Returns the sorted names in a directory, without hidden ones.
    static func list(_ directory: String) -> [String] {
        guard let stream = opendir("\(root)/\(directory)") else { return [] }
        defer { closedir(stream) }
        var names: [String] = []
        while let entry = readdir(stream) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if !name.hasPrefix(".") { names.append(name) }
        }
        return names.sorted()
    }

    /// Returns a file's text; nil if it is a directory or missing.
    static func read(_ path: String) -> String? {
        let file = open("\(root)/\(path)", O_RDONLY)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = Glibc.read(file, &buffer, buffer.count)
            guard count >= 0 else { return nil }
            guard count > 0 else { return String(decoding: bytes, as: UTF8.self) }
            bytes += buffer[..<count]
        }
    }
}

/// Fails the test with one line for each violation, as `file:line: what is wrong`.
func expectNone(_ violations: [String], sourceLocation: SourceLocation = #_sourceLocation) {
    let text = violations.joined(separator: "\n")
    #expect(violations.isEmpty, "\(violations.count) violations:\n\(text)", sourceLocation: sourceLocation)
}

extension StringProtocol {
    /// The number of leading spaces.
    var indentation: Int { prefix { $0 == " " }.count }
    /// The line without leading spaces.
    var unindented: String { String(drop { $0 == " " }) }
    /// The line without the contents of string literals and `//` comments.
    var code: String {
        var result = ""
        var isQuoted = false
        var last: Character = " "
        for character in self {
            if character == "\"" && last != "\\" {
                isQuoted.toggle()
            } else if !isQuoted {
                if character == "/" && last == "/" {
                    result.removeLast()
                    return result
                }
                result.append(character)
            }
            last = character
        }
        return result
    }

    /// The words made of letters, digits and underscores.
    var arguments: [String] {
        let parts: [SubSequence] = split { !($0.isLetter || $0.isNumber || $0 == "_") }
        return parts.map { String($0) }
    }
}
