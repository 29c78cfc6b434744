// The page's frame: who is signed in, which view is open, and whether the node answers.

import { ask, meet, Refusal, session, tell } from "./api.js";
import { h, show } from "./html.js";
import { live, rest, wake } from "./live.js";
import { namespaceSelector, refreshCatalogue } from "./namespaces.js";
import { pageURL, selected } from "./scope.js";
import { detailModules, isPermitted, loadView, navigation, views } from "./views.js";
import { count, span } from "./words.js";

const place = (name) => document.getElementById(name);
let view = null;
let opening = 0;
let isMenuOpen = false;
/// What the node said to a click that could not be done.
let notice = null;
/// Why the open view could not be refreshed, while it stays visible.
let refreshError = null;

/// Whether a view shows a namespace other than the default one.
const showsNamespace = (view) => Boolean(selected && view?.isNamespaced);

/// The view that the address names, and what of it.
function address() {
    const [name, ...rest] = location.hash
        .slice(1)
        .replace(/^figures$/, "metrics")
        .split("/");
    const first = isPermitted("overview") && !selected ? "overview" : "keys";
    return { name: Object.hasOwn(views, name) ? name : first, rest: rest.join("/") };
}

/// Opens the view that the address names, or says why not.
async function openView() {
    const turn = ++opening;
    const { name, rest } = address();
    const [title, kind] = views[name];
    const main = place("main");
    const detail = detailModules[name] ? rest : "";
    if (main.dataset.view !== name || detail || main.dataset.detail) {
        view?.close?.();
        view = null;
        main.dataset.view = name;
        main.dataset.detail = detail;
        main.replaceChildren();
    }
    refreshError = null;
    frame();
    if (!isPermitted(name)) {
        return show(main, h("p.empty", `Permission denied: you need read permission on "${kind}".`));
    }
    try {
        const next = await loadView(name, detail);
        if (turn !== opening || place("signin")) return;
        view = next;
        frame();
        document.title = `${next.title ?? title}${showsNamespace(next) ? ` – ${selected}` : ""} – Parley`;
        await next.open(main, rest);
    } catch (refusal) {
        if (turn === opening && refusal.status !== 401) complain(refusal);
    }
}

function complain(refusal) {
    if (refusal.code === undefined) throw refusal;
    const main = place("main");
    // A namespace can be deleted or lose its quorum while the cluster is healthy, so the error must replace
    // its outdated data. An unsaved edit is kept.
    const isEditing = [...main.querySelectorAll("textarea")].some((area) => area.value !== area.defaultValue);
    if (main.childElementCount === 0 || (showsNamespace(view) && !isEditing)) {
        show(main, h("p.problem", { role: "alert" }, refusal.message));
    } else {
        refreshError = refusal.message;
        frame();
    }
}

live.onbeat = async (hasNews) => {
    if (live.isAnswered && !place("signin")) await refreshCatalogue(hasNews);
    frame();
    if (!live.isAnswered || !view || place("signin")) return;
    if (place("main").childElementCount === 0 || place("main").querySelector(":scope > .problem"))
        return openView();
    const turn = opening;
    try {
        // `hasNews` follows only the default namespace's log.
        await view.refresh?.(hasNews || showsNamespace(view));
        refreshError = null;
    } catch (refusal) {
        if (turn === opening && refusal.status !== 401) complain(refusal);
    }
};

let drawing = null;
live.onsteps = () => {
    // Busy algorithms take more steps than anybody can see.
    drawing ??= setTimeout(() => {
        drawing = null;
        if (!place("signin")) view?.onsteps?.();
    }, 150);
};

// MARK: Frame

function frame() {
    const { name } = address();
    show(
        place("head"),
        h("a.brand", { href: "#" }, live.cluster?.name ?? "Parley"),
        h(
            "button.menu",
            { "aria-expanded": String(isMenuOpen), onclick: () => setMenu(!isMenuOpen) },
            "Menu",
        ),
        !place("signin") && namespaceSelector(),
        !place("signin") && condition(),
        live.cluster && !showsNamespace(view) && h("span.figure", `revision ${count(live.cluster.revision)}`),
        session.user &&
            h("span.who", session.user, " ", session.token && h("button", { onclick: signOut }, "Sign out")),
        notice && h("span.problem", { role: "alert" }, notice),
        refreshError && h("span.problem", { role: "alert" }, `This view is out of date: ${refreshError}`),
    );
    show(place("views"), !place("signin") && navigation(name));
}

function setMenu(isOpen) {
    isMenuOpen = isOpen;
    frame();
}

function condition() {
    if (live.isAnswered) {
        const health = live.cluster?.health ?? "ok";
        const text = {
            ok: live.cluster ? "healthy" : "connected",
            degraded: "a node is unreachable or lagging",
            no_quorum: "this node has no leader",
        }[health];
        return h("span", { class: `condition ${health}`, role: "status" }, text);
    }
    const others = (live.cluster?.members ?? []).filter(({ url }) => url !== location.origin);
    return h(
        "span.condition.lost",
        h("span", { role: "status" }, "This node is not responding; retrying. "),
        `Unreachable for ${span(Date.now() - live.since)}. `,
        others.length > 0 && [
            "Other nodes: ",
            others.map(({ name, url }) => [h("a", { href: `${url}/ui/${location.search}` }, name), " "]),
        ],
    );
}

// MARK: Who is there

session.onunknown = () => {
    if (place("signin")) return;
    rest();
    view?.close?.();
    view = null;
    askName();
};

function askName(problem) {
    document.querySelector("dialog")?.close();
    show(
        place("main"),
        h(
            "form",
            { id: "signin", onsubmit: signIn },
            h("h1", "Sign in"),
            h("label", "User", h("input", { name: "user", autocomplete: "username", autofocus: true })),
            h(
                "label",
                "Password, or a token without a user",
                h("input", {
                    name: "password",
                    type: "password",
                    autocomplete: "current-password",
                    required: true,
                }),
            ),
            problem && h("p.problem", { role: "alert" }, problem),
            h("button.main", "Sign in"),
            h("p", { id: "providers" }),
            // Users, roles and tokens need credentials even while authentication is disabled.
            live.cluster && !session.isForUsers && h("a", { href: "./" }, "Back to the overview"),
        ),
    );
    frame();
    place("main").querySelector("input").focus();
    offerProviders();
}

async function offerProviders() {
    const { items = [] } = await ask("/auth/sso").catch(() => ({}));
    const start = async (item) =>
        (await import("./sign-on.js")).start(item).catch((error) => askName(error.message));
    const button = (item) =>
        h("button", { type: "button", onclick: () => start(item) }, `Sign in with ${item.issuer}`);
    if (place("providers")) show(place("providers"), items.map(button));
}

function enter(token, isPasted) {
    session.token = token;
    sessionStorage.setItem("parley-pasted-token", isPasted);
    location.reload();
}

/// Whoever signs in or out begins anew, so that nobody sees what another one has loaded.
async function signIn(event) {
    event.preventDefault();
    const { user, password } = event.target.elements;
    session.token = null;
    try {
        let token = password.value.trim();
        if (user.value)
            ({ token } = await tell("POST", "/auth/login", { user: user.value, password: password.value }));
        else if (/^[!-~]+$/.test(token))
            await ask("/auth/whoami", { headers: { Authorization: `Bearer ${token}` } });
        else return askName("Enter a user name, or a valid token.");
        enter(token, !user.value);
    } catch (refusal) {
        askName(refusal.message);
    }
}

async function signOut() {
    // Logging out revokes the token, and a pasted one is also used elsewhere.
    if (sessionStorage.getItem("parley-pasted-token") !== "true") {
        await ask("/auth/logout", { method: "POST" }).catch(() => {});
    }
    session.token = null;
    location.reload();
}

// MARK: Begin

async function begin() {
    const query = new URLSearchParams(location.search);
    if (query.has("state")) {
        return (await import("./sign-on.js")).finish(query).then(
            (token) => enter(token, false),
            (error) => askName(error.message),
        );
    }
    try {
        await meet();
    } catch (refusal) {
        if (refusal.status === 401) return;
    }
    // An owner may have no permissions in the default namespace, so it starts in its own.
    if (!location.search && !location.hash && !session.sees("cluster") && session.owned.length > 0) {
        return location.replace(pageURL(session.owned[0], "keys"));
    }
    if (!document.hidden) wake();
    await openView();
}

addEventListener("unhandledrejection", (event) => {
    if (!(event.reason instanceof Refusal)) return;
    event.preventDefault();
    // That a node is gone is told already.
    if (event.reason.code === "no_answer" || event.reason.status === 401) return;
    notice = event.reason.message;
    frame();
    setTimeout(() => (notice = null), 8000);
});
addEventListener("clusterchange", () => live.onbeat(true));
place("views").onclick = () => setMenu(false);
document.querySelector(".skip").onclick = (event) => {
    // The fragment names the view, so it must not change.
    event.preventDefault();
    place("main").focus();
};
addEventListener("hashchange", () => {
    document.querySelector("dialog:has(a)")?.close();
    if (!place("signin")) openView();
});
document.addEventListener("visibilitychange", () => {
    if (document.hidden) rest();
    else if (!place("signin")) wake();
});
frame();
begin();
