import Testing

@testable import CLISupport

@Suite struct UnusedOptionsTests {
    @Test(arguments: [
        ("lock a --timeout 1s -- true", "run", "--timeout"),
        ("lock a --timeout 1s --wait=1s -- true", "run", ""),
        ("lock a -- curl --json --timeout", "run", ""), ("elect a --json -- true", "run", "--json"),
        ("dev --etcd-port 1 --dns-port 2 --dns", "dev", "--etcd-port"),
        ("recover d --json", "recover", "--json"),
        ("lock show --table a", "show", "--table"), ("lock show --table --ns a", "show", ""),
        ("task list --table --json", "list", "--table"), ("role set r --ns a --allow x", "set", ""),
    ])
    func `an option without effect is named`(line: String, subcommand: String, unused: String) {
        let words: [String] = line.split(separator: " ").map(String.init)
        let warnings: [String] = UnusedOptions(words, subcommand: subcommand).warnings
        let named: [String] = warnings.map { text in String(text.prefix { $0 != " " }) }
        #expect(named.joined() == unused)
    }
}
