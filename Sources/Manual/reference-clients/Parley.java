import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.IOException;
import java.math.BigDecimal;
import java.net.*;
import java.net.http.*;
import java.net.http.HttpResponse.*;
import java.nio.file.*;
import java.security.*;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import java.util.function.Consumer;
import java.util.regex.*;
import javax.net.ssl.*;

/**
 * A Parley client for Java 17 or later, for you to copy. "Write a client" in the manual explains its rules.
 * It is thread-safe. To cancel a call, interrupt its thread. An interrupted write may have been applied.
 */
public final class Parley {
    /** The request has failed. The status is 0 if no node gave a final response. */
    public static final class Failure extends IOException {
        private static final long serialVersionUID = 1;
        public final int status;
        public final String code;
        final boolean notApplied;

        Failure(int status, Map<?, ?> error) {
            super(status + " " + error.get("code") + ": " + error.get("detail"));
            this.status = status;
            this.code = String.valueOf(error.get("code"));
            this.notApplied = "no".equals(error.get("applied"));
        }

        boolean isFinal() { return status < 500 && status != 408 && status != 429; }
    }

    /** The write may have been applied. */
    public static final class UnknownOutcome extends IOException {
        private static final long serialVersionUID = 1;
        UnknownOutcome(Throwable cause) { super(cause); }
    }

    /** The work was interrupted or did not start, because its grant could not be renewed. */
    public static final class GrantLost extends IOException {
        private static final long serialVersionUID = 1;
        GrantLost(Throwable cause) { super(cause); }
    }

    /** A 2xx response, and the start of the attempt that got it. */
    public record Response(int status, HttpHeaders headers, byte[] body, long sentAt) {
        public Map<?, ?> json() { return (Map<?, ?>) Json.parse(new String(body, UTF_8)); }
        long number(String name) { return Long.parseLong(json().get(name).toString()); }
    }

    public record Entry(byte[] value, long revision) {}
    /** The type is "put" or "delete". */
    public record Change(String type, String key, byte[] value, long revision) {}
    /** Must stop when it is interrupted. Pass the fence with each write that the grant protects. */
    public interface Work<T> { T run(String fence) throws Exception; }
    /** Returns the task's result as JSON text, and must stop when it is interrupted. */
    public interface Handler { String run(String id, Object payload) throws Exception; }

    private static final long FOREVER = Long.MAX_VALUE / 2;
    private static final byte[] EMPTY = {};
    private final List<String> endpoints;
    private final String root, token, tokenFile;
    private final long timeoutMs;
    private final HttpClient http;
    private final AtomicInteger current = new AtomicInteger();

    /** Takes the connection settings, such as {@code System.getenv()}, and the deadline of a call. */
    public Parley(Map<String, String> env, Duration timeout) throws IOException, GeneralSecurityException {
        endpoints = List.of(env.getOrDefault("PARLEY_ENDPOINTS", "http://127.0.0.1:7071").split("/?(,|$)"));
        String namespace = env.getOrDefault("PARLEY_NS", ""), ca = env.getOrDefault("PARLEY_CA", "");
        root = namespace.isEmpty() ? "" : "/ns/" + encode(namespace);
        token = env.getOrDefault("PARLEY_AUTH_TOKEN", "");
        tokenFile = env.getOrDefault("PARLEY_TOKEN_FILE", "");
        timeoutMs = timeout.toMillis();
        var tls = ca.isEmpty() ? SSLContext.getDefault() : trust(Path.of(ca));
        http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).sslContext(tls).build();
    }

    private static SSLContext trust(Path ca) throws IOException, GeneralSecurityException {
        var store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (var pem = Files.newInputStream(ca)) {
            for (var certificate : CertificateFactory.getInstance("X.509").generateCertificates(pem)) {
                store.setCertificateEntry("ca" + store.size(), certificate);
            }
        }
        var managers = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        managers.init(store);
        var context = SSLContext.getInstance("TLS");
        context.init(null, managers.getTrustManagers(), null);
        return context;
    }

    /** Rules 1 and 2: repeats a request, under one idempotency key, until a node gives a final response. */
    public Response request(String method, String target, byte[] body, long timeoutMs, long attemptMs)
            throws IOException, InterruptedException {
        long deadline = now() + timeoutMs;
        String key = UUID.randomUUID().toString();
        boolean write = !method.equals("GET"), unknown = false;
        Throwable problem = new TimeoutException("nothing was sent");
        for (long sentAt = now(); sentAt < deadline; sentAt = now()) {
            int node = current.get();
            var request = prepare(node, target).method(method, HttpRequest.BodyPublishers.ofByteArray(body));
            if (write) request.header("Idempotency-Key", key);
            long waitMs = Math.min(attemptMs, deadline - sentAt);
            request.timeout(Duration.ofMillis(waitMs));
            var attempt = http.sendAsync(request.build(), BodyHandlers.ofByteArray());
            try {
                // The request's own timeout tells whether it had connected, but does not cover the body.
                var reply = attempt.get(waitMs + 200, MILLISECONDS);
                int status = reply.statusCode();
                if (status < 300) return new Response(status, reply.headers(), reply.body(), sentAt);
                var failure = failure(status, new String(reply.body(), UTF_8));
                problem = failure;
                if (write && unknown && (status == 401 || status == 403)) break; // Hides the outcome.
                if (failure.isFinal()) throw failure;
                unknown |= !failure.notApplied;
            } catch (ExecutionException | TimeoutException e) {
                problem = e instanceof ExecutionException ? e.getCause() : e;
                unknown |= !(problem instanceof ConnectException || problem instanceof SSLHandshakeException
                        || problem instanceof HttpConnectTimeoutException);
            } finally {
                attempt.cancel(true);
            }
            failOver(node, deadline);
        }
        if (write && unknown) throw new UnknownOutcome(problem);
        throw new Failure(0, Map.of("code", "unavailable", "detail", problem));
    }

    private Response call(String method, String path, byte[] body) throws IOException, InterruptedException {
        return request(method, path, body, timeoutMs, 2000);
    }

    private HttpRequest.Builder prepare(int node, String target) throws IOException {
        var request = HttpRequest.newBuilder(URI.create(endpoints.get(node) + root + target));
        var secret = token.isEmpty() && !tokenFile.isEmpty() ? Files.readString(Path.of(tokenFile)) : token;
        return secret.isEmpty() ? request : request.header("Authorization", "Bearer " + secret.strip());
    }

    /** Leaves a node that has failed, unless another request has already left it. */
    private void failOver(int node, long deadline) throws InterruptedException {
        current.compareAndSet(node, (node + 1) % endpoints.size());
        Thread.sleep(Math.max(Math.min(50, deadline - now()), 0));
    }

    /** Returns the write's revision. The fence may be null. */
    public long put(String key, byte[] value, String fence) throws IOException, InterruptedException {
        return call("PUT", keyPath(key) + query("fence", fence), value).number("revision");
    }

    public Optional<Entry> get(String key) throws IOException, InterruptedException {
        try {
            var response = call("GET", keyPath(key), EMPTY);
            String revision = response.headers.firstValue("ETag").orElseThrow().replace("\"", "");
            return Optional.of(new Entry(response.body, Long.parseLong(revision)));
        } catch (Failure e) {
            if (e.code.equals("key_not_found")) return Optional.empty();
            throw e;
        }
    }

    public void delete(String key) throws IOException, InterruptedException {
        call("DELETE", keyPath(key), EMPTY);
    }

    public long increment(String key) throws IOException, InterruptedException {
        return call("POST", keyPath(key) + "?op=incr", EMPTY).number("value");
    }

    /** Waits for the lock, runs the work once in a thread of its own, and releases the lock. */
    public <T> T withLock(String name, String owner, long ttlMs, Work<T> work) throws Exception {
        String acquire = "/acquire" + query("wait", "24h", "owner", owner);
        return withGrant("/locks/" + encode(name), acquire, "/release", name, ttlMs, work);
    }

    /** Like {@link #withLock}, for one term as the leader. */
    public <T> T withLeadership(String name, String candidate, String value, long ttlMs, Work<T> work)
            throws Exception {
        String campaign = "/campaign" + query("wait", "24h", "candidate", candidate, "value", value);
        return withGrant("/elections/" + encode(name), campaign, "/resign", "elections/" + name, ttlMs, work);
    }

    private <T> T withGrant(String path, String take, String give, String fence, long ttl, Work<T> work)
            throws Exception {
        Response grant = null;
        while (grant == null) grant = await(path + take + "&ttl=" + ttl + "ms", 10_000);
        long number = grant.number("token");
        try {
            return hold(path + "/renew?token=" + number, grant, ttl, () -> work.run(fence + ":" + number));
        } finally {
            finish(path + give + "?token=" + number, "", ttl);
        }
    }

    /** Returns a grant, or null if the wait has ended. A repetition keeps its place in the queue. */
    private Response await(String target, long attemptMs) throws IOException, InterruptedException {
        try {
            var response = request("POST", target, EMPTY, FOREVER, attemptMs);
            return response.status == 204 ? null : response;
        } catch (Failure e) {
            if (Set.of("grant_ended", "lock_held", "election_lost").contains(e.code)) return null;
            throw e;
        }
    }

    /** Ends a grant, and returns the status. If this fails, the grant expires by itself. */
    private int finish(String target, String body, long ttl) throws InterruptedException {
        try {
            return request("POST", target, body.getBytes(UTF_8), ttl, 2000).status;
        } catch (IOException e) {
            return e instanceof Failure failure ? failure.status : 0;
        }
    }

    /** Rule 3: renews a grant until the work has stopped, and interrupts it before the grant can end. */
    private <T> T hold(String renew, Response grant, long ttl, Callable<T> work) throws Exception {
        Response first = left(grant) < ttl / 2 ? renew(renew, ttl, ttl / 2) : grant;
        var result = new FutureTask<>(work);
        var worker = new Thread(result);
        var lost = new AtomicReference<GrantLost>();
        var renewer = new Thread(() -> {
            try {
                for (var last = first; ; last = renew(renew, ttl, left(last) - ttl / 4)) {
                    Thread.sleep(Math.max(left(last) / 3, 0));
                }
            } catch (GrantLost e) {
                lost.set(e);
                worker.interrupt();
            } catch (InterruptedException e) {
                // The work has stopped.
            }
        });
        worker.start();
        renewer.start();
        boolean cancelled = join(worker, worker::interrupt);
        renewer.interrupt();
        if (cancelled) throw new InterruptedException();
        if (lost.get() != null) throw lost.get();
        return outcome(result);
    }

    /** Waits until a thread has ended, even if the caller is interrupted. Returns whether it was. */
    private static boolean join(Thread thread, Runnable onInterrupt) {
        boolean interrupted = false;
        while (thread.isAlive()) {
            try {
                thread.join();
            } catch (InterruptedException e) {
                interrupted = true;
                onInterrupt.run();
            }
        }
        return interrupted;
    }

    private static <T> T outcome(Future<T> result) throws Exception {
        try {
            return result.get();
        } catch (ExecutionException e) {
            throw e.getCause() instanceof Exception cause ? cause : e;
        }
    }

    private Response renew(String target, long ttl, long timeoutMs) throws GrantLost, InterruptedException {
        try {
            return request("POST", target, EMPTY, timeoutMs, ttl / 6);
        } catch (IOException e) {
            throw new GrantLost(e);
        }
    }

    /**
     * Rule 4: passes on each change under a prefix once, in batches, and fails with "compacted" if some are
     * missing. If {@code from} is 0, the first batch is a snapshot.
     */
    public void watch(String prefix, long from, Consumer<List<Change>> apply)
            throws IOException, InterruptedException {
        Object position = from == 0 ? null : from, snapshot = from == 0 ? true : null;
        while (true) {
            int node = current.get();
            var query = query("prefix", prefix, "snapshot", snapshot, "from", position, "bookmarks", "1s");
            try (var lines = new Lines(http, prepare(node, "/watch" + query).build())) {
                var batch = new ArrayList<Change>();
                for (Map<?, ?> line; (line = lines.next(3000)) != null; ) {
                    if (line.get("error") instanceof Map<?, ?> error) {
                        throw new Failure(((Number) error.get("status")).intValue(), error);
                    }
                    if (line.get(line.containsKey("items") ? "items" : "events") instanceof List<?> changes) {
                        for (Object change : changes) batch.add(decode((Map<?, ?>) change, line));
                    }
                    if (!line.containsKey("position")) continue;
                    if (!batch.isEmpty() || position == null) apply.accept(List.copyOf(batch));
                    position = line.get("position");
                    batch.clear();
                }
            } catch (Failure e) {
                if (e.isFinal()) throw e;
            }
            failOver(node, FOREVER);
        }
    }

    /** Passes on the keys under a prefix, and again after each change. Copy the map to keep it. */
    public void mirror(String prefix, Consumer<Map<String, byte[]>> changed)
            throws IOException, InterruptedException {
        while (true) {
            var state = new TreeMap<String, byte[]>();
            try {
                watch(prefix, 0, batch -> {
                    for (Change change : batch) {
                        if (change.type.equals("put")) state.put(change.key, change.value);
                        else state.remove(change.key);
                    }
                    changed.accept(Collections.unmodifiableMap(state));
                });
            } catch (Failure e) {
                if (!e.code.equals("compacted")) throw e; // Otherwise, take a new snapshot.
            }
        }
    }

    /** Takes the payload as JSON text, and returns the task's ID. */
    public String addTask(String kind, String payload) throws IOException, InterruptedException {
        String body = "{\"kind\":" + Json.quote(kind) + ",\"payload\":" + payload + "}";
        return (String) call("POST", "/tasks", body.getBytes(UTF_8)).json().get("id");
    }

    /** Rule 5: handles one task at a time until it is interrupted. */
    public void work(String kind, String worker, Handler handler) throws Exception {
        String target = "/tasks/claim" + query("worker", worker, "kinds", kind, "wait", "2s");
        var stopping = new AtomicBoolean();
        var loop = new FutureTask<Void>(() -> {
            while (!stopping.get()) {
                Response claim = await(target, 4000);
                if (claim != null) handle(claim, handler);
            }
            throw new InterruptedException();
        });
        var thread = new Thread(loop);
        thread.start();
        join(thread, () -> { // After a stop, the claim and the handler get 3 s to finish.
            stopping.set(true);
            CompletableFuture.delayedExecutor(3, TimeUnit.SECONDS).execute(thread::interrupt);
        });
        outcome(loop);
    }

    private void handle(Response claim, Handler handler) throws InterruptedException {
        String id = (String) claim.json().get("id");
        String path = "/tasks/" + encode(id), holder = query("token", claim.number("token"));
        long limit = claim.json().containsKey("time_limit_ms") ? claim.number("time_limit_ms") : Long.MAX_VALUE;
        long ttl = Math.min(claim.number("timeout_ms"), limit);
        try {
            Object payload = claim.json().get("payload");
            String result = hold(path + "/heartbeat" + holder, claim, ttl, () -> handler.run(id, payload));
            if (finish(path + "/complete" + holder, result, ttl) == 413) {
                throw new IOException("the result is too large");
            }
        } catch (InterruptedException e) {
            finish(path + "/release" + holder, "", ttl);
        } catch (Exception e) {
            finish(path + "/fail" + holder, e.toString(), ttl);
        }
    }

    private static long now() { return System.nanoTime() / 1_000_000; }
    private static long left(Response grant) { return grant.sentAt + grant.number("valid_ms") - now(); }
    private static String encode(String text) { return URLEncoder.encode(text, UTF_8).replace("+", "%20"); }
    private static String keyPath(String key) { return "/kv/" + encode(key).replace("%2F", "/"); }

    /** Takes names and values in turn, and omits those without a value. */
    private static String query(Object... pairs) {
        var query = new StringJoiner("&", "?", "").setEmptyValue("");
        for (int i = 0; i < pairs.length; i += 2) {
            String value = Objects.toString(pairs[i + 1], "");
            if (!value.isEmpty()) query.add(pairs[i] + "=" + encode(value));
        }
        return query.toString();
    }

    private static Failure failure(int status, String body) {
        boolean isJson = body.startsWith("{") && body.strip().endsWith("}"); // A proxy may send HTML.
        return new Failure(status, isJson ? (Map<?, ?>) Json.parse(body) : Map.of());
    }

    private static Change decode(Map<?, ?> change, Map<?, ?> line) {
        var revision = (Number) (change.containsKey("revision") ? change : line).get("revision");
        String type = Objects.toString(change.get("type"), "put");
        String key = new String(bytes(change, "key"), UTF_8);
        return new Change(type, key, bytes(change, "value"), revision.longValue());
    }

    private static byte[] bytes(Map<?, ?> change, String name) {
        if (change.get(name + "_b64") instanceof String encoded) return Base64.getDecoder().decode(encoded);
        return Objects.toString(change.get(name), "").getBytes(UTF_8);
    }

    /** A stream's lines. HttpClient's own readers cannot time out between two lines. */
    private static final class Lines implements Flow.Subscriber<String>, AutoCloseable {
        private final BlockingQueue<Object> queue = new LinkedBlockingQueue<>();
        private final CompletableFuture<HttpResponse<String>> response;
        private volatile Flow.Subscription subscription;

        Lines(HttpClient http, HttpRequest request) {
            response = http.sendAsync(request, head -> head.statusCode() < 300
                    ? BodySubscribers.fromLineSubscriber(this, lines -> "", UTF_8, "\n")
                    : BodySubscribers.ofString(UTF_8));
            response.whenComplete((end, error) -> queue.add(error != null ? error : end));
        }

        /** Returns null if the stream has ended or is silent. */
        Map<?, ?> next(long timeoutMs) throws Failure, InterruptedException {
            Object next = queue.poll(timeoutMs, MILLISECONDS);
            if (next instanceof HttpResponse<?> end && end.statusCode() >= 300) {
                throw failure(end.statusCode(), (String) end.body());
            }
            if (!(next instanceof String line)) return null;
            subscription.request(1);
            try {
                return (Map<?, ?>) Json.parse(line);
            } catch (RuntimeException e) {
                return null; // The stream has ended inside this line.
            }
        }

        @Override public void onSubscribe(Flow.Subscription s) { (subscription = s).request(1); }
        @Override public void onNext(String line) { queue.add(line); }
        @Override public void onError(Throwable error) {}
        @Override public void onComplete() {}
        @Override public void close() { response.cancel(true); }
    }

    /** Reads the cluster's JSON into maps, lists, strings, BigDecimals, booleans and null. */
    static final class Json {
        // Commas and colons are skipped.
        private static final Pattern TOKEN =
                Pattern.compile("\"(?:[^\"\\\\]++|\\\\.)*+\"|[\\[\\]{}]|[\\w.+-]+");
        private static final Pattern ESCAPE = Pattern.compile("\\\\(?:u(.{4})|(.))");

        static Object parse(String text) {
            var tokens = TOKEN.matcher(text).results().map(MatchResult::group).iterator();
            return value(tokens.next(), tokens);
        }

        private static Object value(String token, Iterator<String> rest) {
            switch (token.charAt(0)) {
                case '{':
                    var object = new LinkedHashMap<Object, Object>();
                    while (!(token = rest.next()).equals("}")) {
                        object.put(value(token, rest), value(rest.next(), rest));
                    }
                    return object;
                case '[':
                    var array = new ArrayList<Object>();
                    while (!(token = rest.next()).equals("]")) array.add(value(token, rest));
                    return array;
                case '"':
                    return ESCAPE.matcher(token.substring(1, token.length() - 1)).replaceAll(Json::unescape);
                case 't', 'f': return Boolean.valueOf(token);
                case 'n': return null;
                default: return new BigDecimal(token);
            }
        }

        private static String unescape(MatchResult escape) {
            int c = escape.group(1) != null ? Integer.parseInt(escape.group(1), 16)
                    : "\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(escape.group(2)));
            return Matcher.quoteReplacement(String.valueOf((char) c));
        }

        static String quote(String text) {
            var special = Pattern.compile("[\"\\\\\\p{Cntrl}]").matcher(text);
            return '"' + special.replaceAll(c -> "\\\\u%04x".formatted((int) c.group().charAt(0))) + '"';
        }
    }
}
