import Testing

@testable import CLISupport
@testable import parley

@Suite struct CommandAliasesTests {
    @Test(arguments: [
        ("ls app/", "list --prefix app/"), ("get app/ --prefix --keys-only", "list --prefix app/ --keys"),
        ("kv get -recurse app/", "list --prefix app/"), ("get a --rev=3", "get a --revision=3"),
        ("del a/ --prefix", "delete --prefix a/"), ("del a --prefix b", "delete a --prefix b"),
        ("--ns a --json get k --ns b", "get k --ns a --json --ns b"),
        ("--endpoints=a:1 lock x -- ls --rev", "lock x --endpoints=a:1 -- ls --rev"),
        ("member list", "members"), ("lease delete l-1", "lease revoke l-1"),
        ("task get t-1", "task show t-1"),
        ("user create ann", "user set --if-absent ann"), ("tasks ls -o json", "task list --json"),
        ("lease grant 60", "lease grant --ttl 60"),
        ("endpoint status --cluster -w table", "status"),
        ("get --prefix --keys-only a", "list --keys --prefix a"),
        ("get a --prefix --count-only", "count --prefix a"), ("watch a --rev=3", "watch --key a --from=3"),
        ("--cert=c --key=k snapshot save f", "backup take f --client-cert=c --client-key=k"),
        ("--ns", "--ns"), ("--ns a lock status -- false", "lock status --ns a -- false"),
        ("kv put k @f", "put k --file=f"), ("lock deploy echo -n hi", "lock deploy -- echo -n hi"),
        ("lock unlock reboot", "lock unlock reboot"), ("lock relase reboot", "lock relase reboot"),
        ("kv", "kv"), ("kv export app", "export --prefix app"), ("kv import @f", "import f"),
        ("cron ls", "schedule list"), ("completion bash", "--generate-completion-script bash"),
    ])
    func `the habits of other tools are translated`(typed: String, meant: String) {
        let words = typed.split(separator: " ").map(String.init)
        #expect(CommandAliases.translate(words, below: Parley.self).joined(separator: " ") == meant)
    }
}
