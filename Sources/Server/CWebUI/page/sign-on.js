// Single sign-on: OIDC's authorization code flow with PKCE. The node redeems the code.

import { tell } from "./api.js";

const attemptName = "parley-sign-on";
const encode = (bytes) =>
    btoa(String.fromCharCode(...new Uint8Array(bytes)))
        .replaceAll("+", "-")
        .replaceAll("/", "_")
        .replaceAll("=", "");
const random = () => encode(crypto.getRandomValues(new Uint8Array(32)));

/// Leaves for the provider, an item of /auth/sso.
export async function start({ issuer, authorization_endpoint, client_id, scopes }) {
    if (!isSecureContext) throw new Error("Single sign-on needs https.");
    const shared = { redirect_uri: new URL(".", location).href, state: random(), nonce: random() };
    const verifier = random();
    const fields = {
        ...shared,
        client_id,
        response_type: "code",
        scope: scopes.join(" "),
        code_challenge: encode(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier))),
        code_challenge_method: "S256",
    };
    const attempt = { page: location.href, fields: { ...shared, issuer, code_verifier: verifier } };
    sessionStorage.setItem(attemptName, JSON.stringify(attempt));
    const url = new URL(authorization_endpoint);
    for (const [name, value] of Object.entries(fields)) url.searchParams.set(name, value);
    location.assign(url);
}

/// Returns the token for the provider's redirect, and restores the address at which the sign-on began.
export async function finish(query) {
    const attempt = JSON.parse(sessionStorage.getItem(attemptName));
    sessionStorage.removeItem(attemptName);
    history.replaceState(null, "", attempt?.page ?? ".");
    if (!attempt) throw new Error("This sign-on did not begin in this tab.");
    if (query.has("error")) {
        throw new Error(`The provider refused: ${query.get("error_description") ?? query.get("error")}`);
    }
    const fields = { ...attempt.fields, code: query.get("code"), returned_state: query.get("state") };
    if (query.has("iss")) fields.returned_issuer = query.get("iss");
    return (await tell("POST", "/auth/sso", fields)).token;
}
