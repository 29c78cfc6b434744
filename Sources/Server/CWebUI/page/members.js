// Cluster membership and its changes.

import { ask, look, path, remove, route, tell } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { badge } from "./widgets.js";
import { count } from "./words.js";

/** @param {Record<string, any>} member */
function actions({ name, role, state, health, draining }) {
    const isVoter = role === "voter";
    const target = route("members", name);
    const showPending = ({ status, detail }) => status === "pending" && h("p", `In progress: ${detail}`);
    const update = (change) => () => tell("PATCH", target, change).then(showPending);
    return [
        isVoter &&
            state !== "leader" &&
            health === "ok" &&
            actionButton("Make leader", {
                title: `Transfer leadership to ${name}?`,
                text: "Writes pause briefly.",
                run: () => ask(path("/leader/transfer", { to: name }), { method: "POST" }),
            }),
        actionButton(isVoter ? "Demote" : "Promote", {
            title: `Make ${name} a ${isVoter ? "learner" : "voter"}?`,
            text: "This changes the fault tolerance. A learner replicates the data but does not vote.",
            run: update({ role: isVoter ? "learner" : "voter" }),
        }),
        actionButton(draining ? "Undrain" : "Drain", {
            title: `${draining ? "Stop draining" : "Drain"} ${name}?`,
            text: "The namespace replicas of a draining node move to other nodes.",
            run: update({ drain: !draining }),
        }),
        actionButton("Remove", {
            title: `Remove ${name} from the cluster?`,
            text: "It can rejoin only with an empty data directory.",
            isDestructive: true,
            confirmName: name,
            run: () => remove("members", name).then(showPending),
        }),
    ];
}

const members = new List({
    kind: "cluster",
    path: "/members",
    async fetch() {
        const [{ members: items }, { nodes }] = await Promise.all([ask("/cluster"), look("/placement")]);
        return {
            items: items.map((member) => ({ ...nodes.find(({ name }) => name === member.name), ...member })),
        };
    },
    filter: () => h("span.hint", "To add a member, start it with ", h("code", "parley serve --join URL")),
    columns: [
        ["Member", ({ name, state }) => [name, " ", state === "leader" && badge(state)]],
        [
            "Role",
            ({ role, wanted }) => [
                role,
                wanted && (wanted === "gone" ? ", leaving" : `, becoming ${wanted}`),
            ],
        ],
        [
            "Health",
            ({ health, draining }) => [
                badge(health === "ok" ? "healthy" : health),
                draining && badge("draining"),
            ],
        ],
        ["Peer URL", (member) => member.peer_url],
        ["Zone", (member) => member.zone ?? "–"],
        ["Replicas", (member) => count(member.replicas)],
    ],
    permission: "admin",
    actions,
});

export default viewOf("Members", [members], { maxAge: 0 });
