// The driver of the JavaScript reference client. See ../README.md.
import { Buffer } from "node:buffer";
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, GrantLost, UnknownOutcome } from "../../../../Sources/Manual/reference-clients/parley.mjs";

const CODES = new Map([[UnknownOutcome, "outcome_unknown"], [GrantLost, "lost"]]);
const client = new Client();
const timeoutMs = 1000 * parseInt(process.env.PARLEY_TIMEOUT ?? "10s");
const [running, fences] = [new Map(), new Map()];
const emit = (request, fields) => console.log(JSON.stringify({ id: request.id, ...fields }));

async function run(request, signal) {
  const { key, name, prefix, kind, ttl_ms: ttlMs } = request;
  const event = (fields) => emit(request, { event: fields });
  const stopSlowly = () => request.stop_ms && sleep(request.stop_ms).then(() => event({ stopped: true }));
  const hold = async ({ token, fence, signal }) => {
    fences.set(request.id, fence);
    event({ token });
    await sleep(1e9, null, { signal }).finally(stopSlowly);
  };
  const handle = async ({ id, payload }, signal) => {
    event({ started: id });
    if (typeof payload === "number") return payload * payload;
    await sleep(payload.sleep_ms, null, { signal }).catch(async (error) => {
      event({ cancelled: id });
      await stopSlowly();
      throw error;
    });
    if (payload.fail) throw new Error("the payload asks for a failure");
    return payload.large ? "x".repeat(200_000) : 1;
  };
  switch (request.op) {
    case "put": {
      const options = { fence: fences.get(request.under), timeoutMs };
      return { revision: await client.put(key, Buffer.from(request.value, "base64"), options) };
    }
    case "get": {
      const item = await client.get(key, { timeoutMs });
      return { ...item, value: item?.value.toString("base64") };
    }
    case "delete":
      return client.delete(key, { timeoutMs });
    case "increment":
      return { number: Number(await client.increment(key, { timeoutMs })) };
    case "add_task":
      return { task: await client.addTask(kind, request.payload, { timeoutMs }) };
    case "stop":
      return running.get(request.target).abort();
    case "lock":
      return client.withLock(name, { owner: "driver", ttlMs, signal }, hold);
    case "elect":
      return client.withLeadership(name, { candidate: request.candidate, ttlMs, signal }, hold);
    case "work":
      return client.work(kind, { worker: request.worker, signal }, handle);
    case "watch":
      for await (const changes of client.watch(prefix, { from: request.from, signal })) {
        for (const { value, ...change } of changes) {
          event({ ...change, value: change.type === "put" ? value.toString("base64") : null });
        }
      }
      return;
    case "mirror":
      for await (const state of client.mirror(prefix, signal)) {
        const items = [...state].map(([key, value]) => [key, value.toString("base64")]);
        event({ items: Object.fromEntries(items) });
      }
      return;
    default:
      throw new Error(`no such operation: ${request.op}`);
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  const [request, stop] = [JSON.parse(line), new AbortController()];
  running.set(request.id, stop);
  run(request, stop.signal).then(
    (result) => emit(request, { result: result ?? {} }),
    (error) => {
      const code = CODES.get(error.constructor) ?? error.code ?? "other";
      emit(request, stop.signal.aborted ? { result: {} } : { error: code, message: String(error) });
    },
  );
}
process.exit();
