import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;

/** The driver of the Java reference client, for one request. See ../README.md. */
record Driver(Parley client, Map<?, ?> request) {
    private static final Map<Long, Thread> RUNNING = new ConcurrentHashMap<>();
    private static final Map<Long, String> FENCES = new ConcurrentHashMap<>();
    private static final PrintStream OUTPUT = new PrintStream(System.out, true, UTF_8);

    public static void main(String[] arguments) throws Exception {
        var timeout = Duration.parse("PT" + System.getenv().getOrDefault("PARLEY_TIMEOUT", "10s"));
        var client = new Parley(System.getenv(), timeout);
        new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(line -> {
            var driver = new Driver(client, (Map<?, ?>) Parley.Json.parse(line));
            var thread = new Thread(driver::respond);
            RUNNING.put(driver.number("id"), thread);
            thread.start();
        });
        System.exit(0);
    }

    private void respond() {
        try {
            emit("result", run());
        } catch (InterruptedException e) {
            emit("result", Map.of());
        } catch (Parley.UnknownOutcome e) {
            emit("error", "outcome_unknown");
        } catch (Parley.GrantLost e) {
            emit("error", "lost");
        } catch (Exception e) {
            emit("error", e instanceof Parley.Failure failure ? failure.code : e.toString());
        }
    }

    private Object run() throws Exception {
        switch (text("op")) {
            case "put" -> {
                byte[] value = Base64.getDecoder().decode(text("value"));
                return Map.of("revision", client.put(text("key"), value, FENCES.get(number("under"))));
            }
            case "get" -> {
                var item = client.get(text("key")).orElse(null);
                return item == null ? Map.of() : Map.of("value", item.value(), "revision", item.revision());
            }
            case "increment" -> {
                return Map.of("number", client.increment(text("key")));
            }
            case "add_task" -> {
                return Map.of("task", client.addTask(text("kind"), json(request.get("payload"))));
            }
            case "delete" -> client.delete(text("key"));
            case "stop" -> RUNNING.get(number("target")).interrupt();
            case "lock" -> client.withLock(text("name"), "driver", number("ttl_ms"), this::hold);
            case "elect" ->
                client.withLeadership(text("name"), text("candidate"), null, number("ttl_ms"), this::hold);
            case "work" -> client.work(text("kind"), text("worker"), this::handle);
            case "watch" -> client.watch(text("prefix"), number("from"), all -> all.forEach(this::report));
            case "mirror" -> client.mirror(text("prefix"), state -> emit("event", Map.of("items", state)));
            default -> throw new IllegalArgumentException(text("op"));
        }
        return Map.of();
    }

    private void report(Parley.Change change) {
        var event = new HashMap<String, Object>(Map.of("type", change.type(), "key", change.key()));
        event.put("revision", change.revision());
        event.put("value", change.type().equals("put") ? change.value() : null);
        emit("event", event);
    }

    private Void hold(String fence) throws InterruptedException {
        FENCES.put(number("id"), fence);
        emit("event", Map.of("token", Long.valueOf(fence.substring(fence.lastIndexOf(':') + 1))));
        try {
            Thread.sleep(Long.MAX_VALUE);
        } finally {
            stopSlowly();
        }
        return null;
    }

    private String handle(String id, Object payload) throws Exception {
        emit("event", Map.of("started", id));
        if (payload instanceof Number root) return json(root.longValue() * root.longValue());
        var task = (Map<?, ?>) payload;
        try {
            Thread.sleep(((Number) task.get("sleep_ms")).longValue());
        } catch (InterruptedException e) {
            emit("event", Map.of("cancelled", id));
            stopSlowly();
            throw e;
        }
        if (task.get("fail").equals(true)) throw new IOException("the payload asks for a failure");
        return json(task.containsKey("large") ? "x".repeat(200_000) : 1);
    }

    private void stopSlowly() throws InterruptedException {
        if (number("stop_ms") == 0) return;
        Thread.sleep(number("stop_ms"));
        emit("event", Map.of("stopped", true));
    }

    private String text(String name) { return (String) request.get(name); }
    private long number(String name) { return request.get(name) instanceof Number n ? n.longValue() : 0; }

    private void emit(String name, Object value) {
        OUTPUT.println(json(Map.of("id", number("id"), name, value)));
    }

    private static String json(Object value) {
        if (value instanceof byte[] bytes) return json(Base64.getEncoder().encodeToString(bytes));
        if (value instanceof String text) return Parley.Json.quote(text);
        if (!(value instanceof Map<?, ?> map)) return String.valueOf(value);
        var fields = map.entrySet().stream().map(each -> json(each.getKey()) + ":" + json(each.getValue()));
        return fields.collect(joining(",", "{", "}"));
    }
}
