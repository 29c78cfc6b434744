// @ts-check
// A Parley client for Node 18 or later, for you to copy. "Write a client" in the manual explains its rules.
//   const parley = new Client();
//   await parley.withLock("report", { owner: "a" }, (grant) => parley.put("report", "done", grant));
import { Buffer } from "node:buffer";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { env } from "node:process";
import { buffer, json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { urlToHttpOptions } from "node:url";

/** @typedef {{ signal?: AbortSignal, timeoutMs?: number }} Limits */
/** @typedef {Limits & { query?: object, body?: string | Buffer, attemptMs?: number }} Request */
/** @typedef {{ status: number, etag?: string, body: Buffer, sentAt: number }} Response */
/** @typedef {{ ttlMs?: number, signal?: AbortSignal }} Holding `signal` ends the wait or cancels the work. */
/** @typedef {(grant: { token: number, fence: string, signal: AbortSignal }) => Promise<unknown>} Work */
/** @typedef {{ type: "put" | "delete", key: string, value: Buffer, revision: number }} Change */

/** The request has failed. The status is 0 if no node gave a final response. */
export class ParleyError extends Error {
  /** @param {number} status @param {any} error */
  constructor(status, error) {
    super(`${status} ${error.code}: ${error.detail}`);
    this.status = status;
    this.code = error.code;
    this.applied = error.applied;
  }
}
/** The write may have been applied. */
export class UnknownOutcome extends Error {}
/** The work was cancelled or did not start, because its grant could not be renewed. */
export class GrantLost extends Error {}

export class Client {
  #node = 0;
  #token;

  /** @param {Record<string, string | undefined>} settings */
  constructor({ PARLEY_ENDPOINTS, PARLEY_CA, PARLEY_NS, PARLEY_AUTH_TOKEN, PARLEY_TOKEN_FILE: file } = env) {
    const urls = (PARLEY_ENDPOINTS || "http://127.0.0.1:7071").split(",");
    this.endpoints = urls.map((url) => urlToHttpOptions(new URL(url)));
    this.ca = PARLEY_CA ? readFileSync(PARLEY_CA) : undefined;
    this.root = PARLEY_NS ? `/ns/${encode(PARLEY_NS)}` : "";
    this.#token = () => PARLEY_AUTH_TOKEN || (file && readFileSync(file, "utf8").trim());
  }

  /** Rules 1 and 2: repeats a request, under one idempotency key, until a node gives a final response.
   * @param {string} method @param {string} path @param {Request} options @returns {Promise<Response>} */
  async request(method, path, { query, body, signal, timeoutMs = 10_000, attemptMs = 2000 } = {}) {
    const deadline = performance.now() + timeoutMs;
    const key = method === "GET" ? undefined : randomUUID();
    let [unknown, problem] = [false, "nothing was sent"];
    while (performance.now() < deadline && !signal?.aborted) {
      const sentAt = performance.now();
      const attempt = this.#send(method, path, { query, body, signal }, key);
      const timer = setTimeout(attempt.close, Math.min(attemptMs, deadline - sentAt));
      try {
        const reply = await attempt.response;
        return { status: reply.statusCode ?? 0, etag: reply.headers.etag, body: await buffer(reply), sentAt };
      } catch (/** @type {any} */ error) {
        problem = error.message;
        if (key && unknown && [401, 403].includes(error.status)) break; // Says nothing of earlier attempts.
        if (isFinal(error)) throw error;
        unknown ||= attempt.connected && error.applied !== "no";
      } finally {
        clearTimeout(timer);
      }
      if (!signal?.aborted) await this.#failOver(attempt.node, deadline);
    }
    if (key && unknown) throw new UnknownOutcome(`${method} ${path}: ${problem}`);
    throw new ParleyError(0, { code: "unavailable", detail: problem });
  }

  /** Starts one attempt, whose `response` rejects unless it is a 2xx.
   * @param {string} method @param {string} path @param {Request} options @param {string} [key] */
  #send(method, path, { query = {}, body, signal }, key) {
    const { protocol, hostname, port, path: base } = this.endpoints[this.#node];
    const [node, token, secure] = [this.#node, this.#token(), protocol === "https:"];
    const search = Object.entries(query).flatMap(([name, value]) => value ? `${name}=${encode(value)}` : []);
    path = `${base?.replace(/\/$/, "")}${this.root}${path}?${search.join("&")}`;
    const request = (secure ? https : http).request({ hostname, port, method, path, ca: this.ca, signal });
    if (token) request.setHeader("Authorization", `Bearer ${token}`);
    if (key) request.setHeader("Idempotency-Key", key);
    /** @type {Promise<http.IncomingMessage>} */
    const head = new Promise((resolve, fail) => request.on("response", resolve).on("error", fail).end(body));
    const response = head.then(async (reply) => {
      if (Number(reply.statusCode) < 300) return reply;
      const error = await json(reply).catch(() => ({})); // A proxy may send HTML.
      throw new ParleyError(Number(reply.statusCode), error);
    });
    const attempt = { response, node, connected: false, close: () => request.destroy(new Error("timeout")) };
    request.on("socket", (socket) => {
      if (request.reusedSocket) attempt.connected = true;
      else socket.once(secure ? "secureConnect" : "connect", () => (attempt.connected = true));
    });
    return attempt;
  }

  /** @param {number} node The node that has failed. Another request may already have left it. */
  async #failOver(node, deadline = Infinity) {
    if (this.#node === node) this.#node = (node + 1) % this.endpoints.length;
    await sleep(Math.max(Math.min(50, deadline - performance.now()), 0));
  }

  /** Returns the revision.
   * @param {string} key @param {string | Buffer} body @param {Limits & { fence?: string }} options */
  async put(key, body, { fence, ...limits } = {}) {
    const response = await this.request("PUT", keyPath(key), { ...limits, query: { fence }, body });
    return Number(parse(response).revision);
  }

  /** Returns undefined if the key does not exist. @param {string} key @param {Limits} [limits] */
  async get(key, limits) {
    const response = await this.request("GET", keyPath(key), limits).catch(ignore("key_not_found"));
    return response && { value: response.body, revision: Number(response.etag?.replaceAll('"', "")) };
  }

  /** @param {string} key @param {Limits} [limits] */
  async delete(key, limits) {
    await this.request("DELETE", keyPath(key), limits);
  }

  /** @param {string} key @param {Limits} [limits] */
  async increment(key, limits) {
    const response = await this.request("POST", keyPath(key), { ...limits, query: { op: "incr" } });
    return BigInt(parse(response).value);
  }

  /** @param {string} name @param {Holding & { owner: string }} options @param {Work} work */
  withLock(name, { owner, ...holding }, work) {
    return this.#withGrant([`/locks/${encode(name)}`, "acquire", "release", name], { owner }, holding, work);
  }

  /** @param {string} name @param {Holding & { candidate: string, value?: string }} who @param {Work} work */
  withLeadership(name, { candidate, value, ...holding }, work) {
    const kind = [`/elections/${encode(name)}`, "campaign", "resign", `elections/${name}`];
    return this.#withGrant(kind, { candidate, value }, holding, work);
  }

  /** Waits for a grant, runs `work` once, and releases the grant.
   * @param {string[]} kind @param {object} who @param {Holding} holding @param {Work} work */
  async #withGrant([path, take, give, fence], who, { ttlMs = 15_000, signal }, work) {
    const options = { ...WAITING, signal, query: { ...who, ttl: `${ttlMs}ms`, wait: "24h" } };
    const startAgain = ignore("grant_ended", "lock_held", "election_lost");
    let granted;
    while (!granted) granted = await this.request("POST", `${path}/${take}`, options).catch(startAgain);
    const { token } = parse(granted);
    const run = (/** @type {AbortSignal} */ signal) => work({ token, fence: `${fence}:${token}`, signal });
    try {
      return await this.#hold(`${path}/renew`, granted, ttlMs, signal, run);
    } finally {
      // If this fails, the grant expires by itself.
      await this.request("POST", `${path}/${give}`, { query: { token }, timeoutMs: ttlMs }).catch(() => {});
    }
  }

  /** Rule 3: renews a grant until `work` has stopped, and cancels `work` before the grant can end.
   * @param {string} path @param {Response} granted @param {number} ttlMs
   * @param {AbortSignal | undefined} signal @param {(signal: AbortSignal) => Promise<unknown>} work */
  async #hold(path, granted, ttlMs, signal, work) {
    const [cancel, stopped] = [new AbortController(), new AbortController()];
    const options = { query: { token: parse(granted).token }, attemptMs: ttlMs / 6, signal: stopped.signal };
    const left = () => granted.sentAt + parse(granted).valid_ms - performance.now();
    const renew = async (/** @type {number} */ timeoutMs) => {
      granted = await this.request("POST", path, { ...options, timeoutMs }).catch((cause) => {
        throw new GrantLost(`${path} has failed`, { cause });
      });
    };
    const keepRenewing = async () => {
      for (;;) await sleep(Math.max(left() / 3, 0), null, stopped).then(() => renew(left() - ttlMs / 4));
    };
    if (left() < ttlMs / 2) await renew(ttlMs / 2);
    signal?.throwIfAborted();
    signal?.addEventListener("abort", () => cancel.abort(signal.reason), { signal: stopped.signal });
    keepRenewing().catch((error) => stopped.signal.aborted || cancel.abort(error));
    return Promise.resolve(cancel.signal).then(work).finally(() => {
      stopped.abort();
      if (cancel.signal.reason instanceof GrantLost) throw cancel.signal.reason;
    });
  }

  /** Rule 4: yields each change under a prefix once, in batches, and throws `compacted` if some are missing.
   * Without `from`, the first batch is a snapshot. @param {string} prefix
   * @param {{ from?: number, signal?: AbortSignal }} options @returns {AsyncGenerator<Change[]>} */
  async *watch(prefix, { from, signal } = {}) {
    const query = { prefix, from, snapshot: !from, bookmarks: "1s" };
    while (!signal?.aborted) {
      const attempt = this.#send("GET", "/watch", { query, signal });
      const silence = setTimeout(attempt.close, 3000);
      try {
        let [changes, rest] = [/** @type {Change[]} */ ([]), ""];
        for await (const chunk of (await attempt.response).setEncoding("utf8")) {
          silence.refresh();
          const lines = (rest + chunk).split("\n");
          rest = lines.pop() ?? "";
          for (const line of lines.map((text) => JSON.parse(text))) {
            if (line.error) throw new ParleyError(line.error.status, line.error);
            for (const change of line.items ?? line.events ?? []) changes.push(decode(change, line.revision));
            if (!line.position) continue;
            if (changes.length > 0 || !query.from) yield changes;
            [query.from, changes] = [line.position, []];
          }
        }
      } catch (error) {
        if (isFinal(error)) throw error;
      } finally {
        clearTimeout(silence);
        attempt.close();
      }
      if (!signal?.aborted) await this.#failOver(attempt.node);
    }
  }

  /** Yields the keys under a prefix, and again after each change.
   * @param {string} prefix @param {AbortSignal} [signal] */
  async *mirror(prefix, signal) {
    while (!signal?.aborted) {
      const state = /** @type {Map<string, Buffer>} */ (new Map());
      try {
        for await (const changes of this.watch(prefix, { signal })) {
          for (const { type, key, value } of changes) {
            if (type === "put") state.set(key, value);
            else state.delete(key);
          }
          yield state;
        }
      } catch (error) {
        ignore("compacted")(error); // Changes are missing, so take a new snapshot.
      }
    }
  }

  /** Returns the task's ID. @param {string} kind @param {unknown} payload @param {Limits} [limits] */
  async addTask(kind, payload, limits) {
    const body = JSON.stringify({ kind, payload });
    return String(parse(await this.request("POST", "/tasks", { ...limits, body })).id);
  }

  /** Rule 5: handles one task at a time until `signal` aborts. The handler returns the result or throws.
   * @param {string} kind @param {{ worker: string, signal?: AbortSignal }} options
   * @param {(task: { id: string, payload: any }, signal: AbortSignal) => Promise<unknown>} handler */
  async work(kind, { worker, signal: stop }, handler) {
    const cancel = new AbortController(); // After a stop, the claim and the handler get 3 s to finish.
    stop?.addEventListener("abort", () => setTimeout(() => cancel.abort(), 3000).unref());
    const { signal } = cancel;
    const options = { ...WAITING, attemptMs: 4000, signal, query: { worker, kinds: kind, wait: "2s" } };
    while (!stop?.aborted) {
      const claim = await this.request("POST", "/tasks/claim", options).catch((error) => {
        if (!signal.aborted) ignore("grant_ended")(error);
      });
      if (!claim || claim.status === 204) continue;
      const task = parse(claim);
      const path = `/tasks/${encode(task.id)}`;
      const ttlMs = Math.min(task.timeout_ms, task.time_limit_ms ?? Infinity);
      const report = (/** @type {string} */ verb, body = "") => // If it fails, the claim expires by itself.
        this.request("POST", `${path}/${verb}`, { query: { token: task.token }, body, timeoutMs: ttlMs })
          .catch((error) => error);
      try {
        const result = await this.#hold(`${path}/heartbeat`, claim, ttlMs, signal, (s) => handler(task, s));
        const outcome = await report("complete", JSON.stringify(result));
        if (outcome.status === 413) throw outcome;
      } catch (error) {
        await (signal.aborted ? report("release") : report("fail", String(error)));
      }
    }
  }
}

const WAITING = { timeoutMs: Infinity, attemptMs: 10_000 }; // A repetition keeps its place in the queue.
const encode = encodeURIComponent;
const parse = (/** @type {Response} */ response) => JSON.parse(response.body.toString());
const keyPath = (/** @type {string} */ key) => `/kv/${key.split("/").map(encode).join("/")}`;
const isFinal = (/** @type {any} */ error) => error.status < 500 && ![408, 429].includes(error.status);

/** Returns a handler that swallows errors with these codes. @param {string[]} codes */
const ignore = (...codes) => (/** @type {any} */ error) => {
  if (codes.includes(error.code)) return undefined;
  throw error;
};

/** @param {any} change @param {number} lineRevision @returns {Change} */
function decode({ type = "put", key, key_b64, value = "", value_b64, revision }, lineRevision) {
  key ??= Buffer.from(key_b64, "base64").toString();
  value = value_b64 ? Buffer.from(value_b64, "base64") : Buffer.from(value);
  return { type, key, value, revision: revision ?? lineRevision };
}
