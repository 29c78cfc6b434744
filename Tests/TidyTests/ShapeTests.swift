// Source hygiene: size limits, markers of unfinished work, and justifications for unsafe constructs. The
// exception lists may only shrink.

import Testing

@Suite struct ShapeTests {
    private static let swift = Repository.sources.filter(\.isSwift)
    /// The sources, the tests, and the other shipped files.
    private static let everything =
        Repository.sources + Repository.tests + Repository.files(under: "docker")
        + Repository.files(under: "openapi")
        + ["Package.swift", "README.md", ".github/CONTRIBUTING.md"].compactMap { path in
            Repository.read(path).map { SourceFile(path: path, text: $0) }
        }

    /// Returns a message for each line of these files that the closure flags.
    private static func find(in files: [SourceFile], _ what: (Substring) -> String?) -> [String] {
        files.flatMap { file in
            file.lines.enumerated().compactMap { index, line in
                what(line).map { "\(file.path):\(index + 1): \($0)" }
            }
        }
    }

    @Test func `the source files are found`() {
        #expect(Self.swift.count > 100)
        #expect(
            Self.swift.contains { $0.path == "Sources/Core/Primitives/Instant.swift" && $0.lines.count > 50 })
    }

    // MARK: Sizes

    @Test func `no file is longer than 500 lines`() {
        expectNone(
            (Self.swift + Repository.tests.filter(\.isSwift)).compactMap { file in
                let count = file.lines.count - 1
                return count > 500 ? "\(file.path):1: \(count) lines" : nil
            })
    }

    /// Files that may have longer lines, with the reason.
    private static let wideFiles: [String: String] = [
        "Sources/Server/API/Help/Help.swift": "text as a terminal shows it"
    ]

    @Test func `no line is longer than 110 columns`() {
        expectNone(
            Self.find(in: Self.swift.filter { Self.wideFiles[$0.path] == nil }) { line in
                // Check the byte count first, which is cheaper than counting characters.
                line.utf8.count > 110 && line.count > 110 ? "\(line.count) columns" : nil
            })
        expectNone(Self.wideFiles.keys.sorted().filter { path in !Self.swift.contains { $0.path == path } })
    }

    /// Functions that may be longer, with their limit and the reason.
    private static let longFunctions: [String: (lines: Int, reason: String)] = [:]

    @Test func `no function is longer than 100 lines`() {
        var violations: [String] = []
        var found: Set<String> = []
        for file in Self.swift {
            for function in Function.all(in: file) where function.count > 100 {
                let name = "\(file.path) \(function.name)"
                found.insert(name)
                guard let existing = Self.longFunctions[name], function.count <= existing.lines else {
                    violations.append(
                        "\(file.path):\(function.line): \(function.name) has \(function.count) lines")
                    continue
                }
            }
        }
        let settled = Self.longFunctions.keys.filter { !found.contains($0) }.sorted()
        expectNone(violations + settled.map { "\($0) is short enough now: take it off the list" })
    }

    @Test func `function lengths are measured correctly`() {
        let text = """
            struct A {
                func one() -> Int { 1 }
                func two(
                    _ number: Int
                ) -> Int {
                    number
                }
                init() {
                    two(1)
                }
            }
            protocol P {
                func three()
                func four(
                    a: Int
                )
            }
            """
        let functions = Function.all(in: SourceFile(path: "Sources/A/A.swift", text: text))
        #expect(functions.map(\.name) == ["one", "two", "init", "three", "four"])
        #expect(functions.map(\.count) == [1, 5, 3, 1, 3])
        #expect(functions.map(\.line) == [2, 3, 8, 13, 14])
        let longest = Self.swift.flatMap { Function.all(in: $0) }.map(\.count).max() ?? 0
        #expect(longest > 30, "the functions were not found")
    }

    // MARK: Unfinished work

    @Test func `the repository has no to-do markers or unimplemented stubs`() {
        let marks: Set<String> = ["TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK"]
        let files = Self.everything.filter { !$0.path.hasPrefix("openapi") }
        expectNone(
            Self.find(in: files.filter { marks.contains(where: $0.mentions) }) { line in
                line.arguments.first(where: marks.contains)
            })
        expectNone(
            Self.find(in: Self.swift.filter { $0.mentions("fatalError") }) { line in
                guard line.contains("fatalError") else { return nil }
                let request = line.filter { $0 != " " }.lowercased()
                let stubs = ["fatalerror(\"notimplemented", "fatalerror(\"unimplemented", "fatalerror()"]
                return stubs.contains { request.contains($0) } ? "a stub" : nil
            })
    }

    // MARK: Justifications

    /// Constructs that the compiler can't check need an explanatory comment.
    @Test(arguments: [
        "@unchecked Sendable", "nonisolated(unsafe)", "try!", "as!", "unsafeBitCast", "@preconcurrency",
    ])
    func `every construct that the compiler cannot check has an explanatory comment`(mark: String) {
        var violations: [String] = []
        for file in Self.swift where file.mentions(mark) {
            let lines = file.lines
            for (index, line) in lines.enumerated() where line.contains(mark) && line.code.contains(mark) {
                // Consecutive uses share the first one's comment.
                var first = index
                while first > 0, lines[first - 1].code.contains(mark) { first -= 1 }
                let isExplained =
                    line.contains("//") || (first > 0 && lines[first - 1].unindented.hasPrefix("//"))
                if !isExplained { violations.append("\(file.path):\(index + 1): \(mark) without a reason") }
            }
        }
        expectNone(violations)
    }

    // MARK: Text

    @Test func `every file ends with exactly one newline`() {
        expectNone(
            Self.everything.filter { !$0.text.isEmpty }.compactMap { file in
                if file.text.utf8.last != 10 {
                    return "\(file.path):\(file.lines.count): no line end at the end"
                }
                return file.text.hasSuffix("\n\n")
                    ? "\(file.path):\(file.lines.count): blank lines at the end" : nil
            })
    }

    @Test func `no file contains a machine-specific directory path`() {
        let directories = ["/wo" + "rk/", "/home" + "/", "/Users" + "/", "/root" + "/"]
        expectNone(
            Self.find(in: Self.everything.filter { directories.contains(where: $0.mentions) }) { line in
                directories.first { line.contains($0) }.map { "'\($0)'" }
            })
        expectNone(
            Self.find(in: Repository.sources.filter { $0.mentions("/tmp") }) { line in
                line.contains("/tmp" + "/") ? "a temporary folder" : nil
            })
    }

    // MARK: Documents

    /// Small targets that their comments document sufficiently.
    private static let small: [String: String] = [
        "CPrimitives": "three C functions",
        "CPlatform": "a few C functions for what Swift can't import",
        "CCurl": "a module map and the variadic calls of libcurl",
        "CWebUI": "embedded files, each with a header comment",
        "COpenSSL": "a module map and wrappers for OpenSSL's macros",
        "CNghttp2": "a module map",
        "CYAML": "a module map",
        "CSimulation": "explained in the overview of NodeSimulator",
        "CSimulationPreload": "explained in the overview of NodeSimulator",
        "NodeSettings": "explained in the overview of NodeRuntime",
        "Backups": "explained in the overview of NodeRuntime",
        "Primitives": "small independent types",
        "Curl": "a thin layer over libcurl, explained in the overview of Transport",
        "Telemetry": "metrics and logging, each in its own file",
        "ParleyClient": "explained in the manual",
        "EtcdMigration": "explained in the manual",
        "Bench": "explained in the manual",
        "CLISupport": "one concern per file",
        "Commands": "each command has its help text; the conventions are in the contributor guide",
        "Text": "two small files",
        "parley": "explained in the contributor guide",
        "parley-lab": "explained in the overviews of Simulator and Linearizability",
    ]

    @Test func `every target has a DocC catalog, unless it is listed as small`() {
        let documented = Set(
            Repository.sources.filter { $0.path.hasSuffix(".md") }.compactMap { file -> String? in
                let parts = file.path.split(separator: "/")
                return parts.count == 5 && parts[3] == "\(parts[2]).docc" ? String(parts[2]) : nil
            })
        for target in Repository.targets {
            let isSmall = Self.small[target] != nil
            #expect(documented.contains(target) || isSmall, "\(target) has no \(target).docc")
            #expect(
                !(documented.contains(target) && isSmall), "\(target) is documented: take it off the list")
        }
        #expect(Self.small.keys.allSatisfy(Repository.targets.contains))
    }
}

/// A function's location and length in a file.
private struct Function {
    var name: String
    /// The line of its declaration.
    var line: Int
    /// The number of lines, including the declaration and the closing brace.
    var count: Int

    /// Finds functions and initializers by the indentation that the formatter gives them.
    static func all(in file: SourceFile) -> [Function] {
        let lines = file.lines
        return lines.indices.compactMap { index in
            guard let name = name(in: lines[index]) else { return nil }
            return Function(name: name, line: index + 1, count: end(from: index, in: lines) - index + 1)
        }
    }

    private static func name(in line: Substring) -> String? {
        guard line.contains("func ") || line.contains("init") else { return nil }
        let arguments = line.code.arguments
        if let index = arguments.firstIndex(of: "func"), index + 1 < arguments.count,
            line.code.contains("func ")
        {
            return arguments[index + 1]
        }
        let start = arguments.first {
            !["public", "private", "fileprivate", "package", "convenience", "required"].contains($0)
        }
        guard let start, ["init", "deinit"].contains(start) else { return nil }
        let after = line.code.drop { $0 == " " }
        return after.hasSuffix("{") || after.hasSuffix("(") || after.hasSuffix("}") ? start : nil
    }

    private static func end(from start: Int, in lines: [Substring]) -> Int {
        let indentation = lines[start].indentation
        var last = start
        for index in (start + 1)..<max(lines.count, start + 1) {
            let line = lines[index]
            if line.isEmpty || line.indentation > indentation { continue }
            // On the same level: the end of the signature, the end of the body, or the next declaration.
            guard line.indentation == indentation, let first = line.unindented.first, ")}{".contains(first)
            else { break }
            last = index
            if first == "}" { break }
        }
        return last
    }
}
