// The minimum permissions that each help topic's examples need. Tests/EndToEnd/help.sh runs the examples as a
// user with exactly these.

extension Help {
    /// Returns a help topic's `text`, followed by the permissions that its examples need, if any. The empty
    /// topic is the cheat sheet.
    static func withPermissions(_ text: String, topic: String) -> String {
        guard let grants = permissions[topic] else { return text }
        let extra = text.contains("(admin)") ? "Lines marked (admin) also need admin=cluster.\n" : ""
        return text + "\nPermissions: \(grants)\n" + extra
    }

    /// The permissions for each help topic, in the format of `parley role set --allow`.
    private static let permissions = [
        "": "write,watch=kv acquire=leases write,acquire=queues:mail acquire=barriers:start "
            + "acquire,watch=locks:cron watch=elections:scheduler read=cluster write,acquire=participants "
            + "write,watch=events:deploy",
        "watching": "watch=kv",
        "transactions": "read,write=kv:a read,write=kv:b",
        "leases": "acquire=leases write,read=kv:alive/* write=kv:code",
        "queues": "write,acquire=queues:mail*",
        "topics": "write,acquire=topics:news",
        "barriers": "write,acquire=barriers:start",
        "tasks": "write,acquire,watch=tasks acquire=workers:w1",
        "schedules": "read=schedules write=schedules:backup write=tasks:backup",
        "jobs": "write,acquire=jobs",
        "groups": "write,acquire=groups:g",
        "locks": "acquire,watch=locks:deploy write=kv:report acquire,watch=elections:scheduler "
            + "write,acquire=semaphores:gpu",
        "messages": "read=participants write,acquire=participants:me write,acquire=participants:n2 "
            + "write=participants:n3",
        "services": "write,watch=services:web",
        "gossip": "read=cluster",
        "clocks": "read,write=cluster write=kv:a",
        "faults": "admin=cluster write,read=kv:parley-drill/*",
        "backups": "read,admin=cluster",
        "membership": "read=cluster",
        "namespaces": "admin=cluster write=orders/kv",
        "metrics": "read=cluster",
        "trouble": "read=cluster write=kv:probe write=kv:tmp/* read=kv",
    ]
}
