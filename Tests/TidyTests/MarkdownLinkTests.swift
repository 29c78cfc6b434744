// Relative links in Markdown files must point to a file, and to a heading, that exists.

import Glibc
import Testing

@Suite struct MarkdownLinkTests {
    private static let documents =
        (Repository.sources + Repository.tests + [".github", "docker"].flatMap(Repository.files(under:)))
        .filter { $0.path.hasSuffix(".md") }
        + Repository.list(".").filter { $0.hasSuffix(".md") }.compactMap { path in
            Repository.read(path).map { SourceFile(path: path, text: $0) }
        }

    @Test func `every relative link and anchor resolves`() {
        #expect(Self.documents.contains { $0.path == "README.md" && !$0.relativeLinks.isEmpty })
        expectNone(Self.documents.flatMap(\.brokenLinks))
    }

    @Test func `links to missing files and headings are reported, but code and URLs are ignored`() {
        let text = """
            # One `two`, three-four
            [a](#one-two-three-four) [b](../README.md#parley) [c](Manual) [d](https://example.org/x)
            [e](Missing.md) `f[0](1)` ![g](missing.png)
            ```sh
            # comment [h](Missing.md)
            ```
            [i](#comment) [j](../README.md#missing)
            """
        #expect(
            SourceFile(path: "Sources/A.md", text: text).brokenLinks == [
                "Sources/A.md:3: broken link to Missing.md",
                "Sources/A.md:3: broken link to missing.png",
                "Sources/A.md:7: broken link to #comment",
                "Sources/A.md:7: broken link to ../README.md#missing",
            ])
    }
}

extension SourceFile {
    fileprivate var brokenLinks: [String] {
        relativeLinks.filter { !resolves($0.target) }.map {
            "\(path):\($0.line): broken link to \($0.target)"
        }
    }

    /// The targets of inline links and images, except URLs.
    fileprivate var relativeLinks: [(line: Int, target: String)] {
        proseLines.filter { $0.text.utf8.contains(UInt8(ascii: "]")) }.flatMap { number, text in
            // Every second part between backticks is a code span.
            let parts = text.split(separator: "`", omittingEmptySubsequences: false)
            let prose = stride(from: 0, to: parts.count, by: 2).map { String(parts[$0]) }.joined()
            return prose.split(separator: "]", omittingEmptySubsequences: false).dropFirst()
                .filter { $0.hasPrefix("(") }
                .map { (line: number, target: String($0.dropFirst().prefix { $0 != ")" })) }
                .filter { !$0.target.contains(":") }
        }
    }

    private func resolves(_ target: String) -> Bool {
        let parts = target.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
        var document = self
        if !parts[0].isEmpty {
            let linkedPath = "\(path.dropLast(name.count))\(parts[0])"
            guard access("\(Repository.root)/\(linkedPath)", F_OK) == 0 else { return false }
            document = SourceFile(path: linkedPath, text: Repository.read(linkedPath) ?? "")
        }
        return parts.count == 1 || document.anchors.contains(String(parts[1]))
    }

    /// The anchors that GitHub generates for the headings.
    private var anchors: [String] {
        proseLines.filter { $0.text.hasPrefix("#") }.map { line in
            let title = line.text.drop { $0 == "#" }.unindented.lowercased()
            let retained = title.filter { $0.isLetter || $0.isNumber || " -_".contains($0) }
            return String(retained.map { $0 == " " ? "-" : $0 })
        }
    }

    /// The lines outside fenced code blocks, numbered from 1.
    private var proseLines: [(number: Int, text: Substring)] {
        var result: [(number: Int, text: Substring)] = []
        var isInCodeBlock = false
        for (index, line) in lines.enumerated() {
            if line.drop(while: { $0 == " " }).hasPrefix("```") {
                isInCodeBlock.toggle()
            } else if !isInCodeBlock {
                result.append((index + 1, line))
            }
        }
        return result
    }
}
