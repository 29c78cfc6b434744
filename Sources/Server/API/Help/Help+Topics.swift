// The help on topics of messages.

extension Help {
    static let messageTopics: (name: String, text: String) = (
        "topics",
        """
        curl -X PUT $P/topics/news/subscribers/me                a cursor; start=next skips old messages
        curl $P/topics/news -d hello                             publish; the response has the offset
        curl "$P/topics/news/subscribers/me/messages?wait=20s"   what follows the cursor
        curl -N "$P/topics/news/subscribers/me/watch?max=1"      the same as a stream
        curl -X POST "$P/topics/news/subscribers/me/ack?offset=1"   acknowledge all up to an offset
        curl "$P/topics/news/messages?after=0"                   read without a subscriber
        curl "$P/topics/news/request?wait=1s" -d ping            wait for POST .../reply?offset=N
        curl -X PUT $P/topics/news --json '{"retention_ms":86400000,"max_bytes":1048576}'

        Each subscriber gets every message, in order, until it has acknowledged it. A topic retains 7 days and
        64 MiB by default. A reader that falls further behind gets an item with "gap":true.

        """
    )
}
