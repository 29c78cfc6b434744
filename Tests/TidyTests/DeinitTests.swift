import Testing

/// With optimization, Swift 6.3 can omit the `deinit` of a generic noncopyable type. Debug builds run it, so
/// no other unit test would notice.
@Suite struct DeinitTests {
    /// Returns the line numbers of the deinitializers of value types that are, or may be, generic.
    private func unreliableDeinitializers(in lines: [Substring]) -> [Int] {
        lines.indices.filter { lines[$0].drop { $0 == " " }.hasPrefix("deinit ") }.filter { index in
            var enclosing: [Substring] = []
            for line in lines[..<index].reversed()
            where line.contains(where: \.isLetter)
                && line.indentation < (enclosing.last ?? lines[index]).indentation
            {
                enclosing.append(line)
            }
            return !enclosing[0].contains("class ")
                && enclosing.contains { $0.contains("<") || $0.hasPrefix("extension ") }
        }.map { $0 + 1 }
    }

    @Test func `no generic value type has a deinit`() {
        expectNone(
            Repository.sources.filter { $0.isSwift && $0.mentions("deinit") }.flatMap { file in
                unreliableDeinitializers(in: file.lines).map { "\(file.path):\($0): use a class" }
            })
    }

    @Test func `the check finds generic and nested types`() {
        #expect(unreliableDeinitializers(in: ["struct A<T>: ~Copyable {", "", " deinit {}"]) == [3])
        #expect(
            unreliableDeinitializers(in: ["class A<T> {", " struct B: ~Copyable {", "  deinit {}"]) == [3])
        #expect(unreliableDeinitializers(in: ["final class A<T> {", " deinit {}"]).isEmpty)
    }
}
