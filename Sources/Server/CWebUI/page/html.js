// Elements, and how they are brought up to date. Text becomes text nodes and nothing else, so that what users
// have written is never read as HTML.

const drawing = "http://www.w3.org/2000/svg";

/// Makes an element, as in `h("p.hint", { id: "x" }, "text", child)`. Its classes stand with its name. The
/// attributes may be missing, as may be children; those that begin with "on" are handlers.
export const h = (name, ...parts) => make((tag) => document.createElement(tag), name, parts);

/// Makes an element of a drawing.
export const s = (name, ...parts) => make((tag) => document.createElementNS(drawing, tag), name, parts);

function make(create, name, parts) {
    const [tag, ...classes] = name.split(".");
    const element = create(tag);
    if (classes.length > 0) element.classList.add(...classes);
    if (isAttributes(parts[0])) {
        for (const [name, value] of Object.entries(parts.shift())) set(element, name, value);
    }
    element.append(...present(parts));
    return element;
}

const isAttributes = (part) => part?.constructor === Object;

function set(element, name, value) {
    if (value === undefined || value === null || value === false) return;
    if (name.startsWith("on")) element[name] = value;
    else element.setAttribute(name, value === true ? "" : value);
}

const present = (children) => children.flat(Infinity).filter((child) => child || child === 0);

/// Has a place show these children. Elements that are there already are changed and not replaced, so that
/// focus, selection, scrolling and what somebody has typed stay.
export function show(place, ...children) {
    const wanted = document.createElement("div");
    wanted.append(...present(children));
    adapt(place, wanted);
}

function adapt(place, wanted) {
    const keyed = new Map();
    for (const child of place.children) if (child.dataset.key) keyed.set(child.dataset.key, child);
    let next = place.firstChild;
    for (const fresh of [...wanted.childNodes]) {
        const key = fresh.dataset?.key;
        const old = key ? keyed.get(key) : next;
        if (old && old.nodeName === fresh.nodeName && old.dataset?.key === key) {
            if (old === next) next = next.nextSibling;
            else place.insertBefore(old, next);
            keyed.delete(key);
            change(old, fresh);
        } else {
            place.insertBefore(fresh, next);
        }
    }
    while (next) {
        const after = next.nextSibling;
        next.remove();
        next = after;
    }
}

const handlers = ["onclick", "onsubmit", "onchange", "oninput", "onkeydown"];

function change(old, fresh) {
    if (old.nodeType !== Node.ELEMENT_NODE) {
        if (old.data !== fresh.data) old.data = fresh.data;
        return;
    }
    for (const { name } of [...old.attributes]) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of fresh.attributes) {
        if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    }
    for (const name of handlers) if (old[name] !== fresh[name]) old[name] = fresh[name];
    // What is in a field belongs to whoever types there.
    if (old.nodeName !== "TEXTAREA") adapt(old, fresh);
}
