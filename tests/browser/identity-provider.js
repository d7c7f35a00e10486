// A real OpenID Connect provider on loopback, with claims in the shape of Entra ID's. Its site differs from the node's, so SameSite cookies behave as in production.
import { execFileSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";

import Provider from "oidc-provider";

export const CLIENT = { id: "posthouse", secret: "canary+secret/=&1" };
export const MAIL = { audience: "urn:posthouse:mail", scope: "mail" };

function certificate() {
  const folder = mkdtempSync(join(tmpdir(), "provider-"));
  const request = ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"];
  const openssl = (...more) => execFileSync("openssl", [...request, ...more], { cwd: folder, stdio: "pipe" });
  openssl("-subj", "/CN=Test CA", "-keyout", "ca.key", "-out", "ca");
  openssl("-subj", "/CN=provider", "-keyout", "key", "-out", "cert", "-CA", "ca", "-CAkey", "ca.key", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE");
  const [ca, key, cert] = ["ca", "key", "cert"].map((name) => readFileSync(join(folder, name), "utf8"));
  rmSync(folder, { recursive: true });
  return { ca, key, cert };
}

/** Completes the provider's login and consent with the user and the methods that its page submits. */
async function interact(provider, request, response) {
  const form = new URL(request.url, provider.issuer).searchParams;
  const accountId = form.get("user");
  if (!accountId) return response.setHeader("Content-Type", "text/html").end('<link rel="icon" href="data:,"><form><input name="user" aria-label="User"><input name="amr" aria-label="Methods"><button>Next</button></form>');
  if (accountId === "denied") return provider.interactionFinished(request, response, { error: "access_denied", error_description: "<b>Not assigned</b>" });
  const grant = new provider.Grant({ accountId, clientId: CLIENT.id });
  grant.addOIDCScope("openid profile email");
  const login = { accountId, amr: form.get("amr").split(" ") };
  return provider.interactionFinished(request, response, { login, consent: { grantId: await grant.save() } });
}

export async function startProvider(redirectUris) {
  const { ca, ...tls } = certificate();
  const server = createServer(tls).listen(0, "127.0.0.1");
  await once(server, "listening");
  const claimsOf = (name) => ({ sub: `pairwise-${name}`, oid: `oid-${name}`, upn: `${name}@example.test` });
  const provider = new Provider(`https://127.0.0.1:${server.address().port}`, {
    clients: [{ client_id: CLIENT.id, client_secret: CLIENT.secret, redirect_uris: redirectUris, token_endpoint_auth_method: "client_secret_post" }],
    jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
    claims: { openid: ["sub", "amr"], profile: ["oid", "upn"] },
    conformIdTokenClaims: false,
    pkce: { required: () => true },
    features: { devInteractions: { enabled: false } },
    findAccount: (_, accountId) => ({ accountId, claims: () => claimsOf(accountId) }),
    extraTokenClaims: (_, { accountId }) => claimsOf(accountId),
  });
  const handle = provider.callback();
  server.on("request", (request, response) => (request.url.startsWith("/interaction/") ? interact(provider, request, response) : handle(request, response)));
  /** Returns an access token that the provider has issued to a mail client. */
  const accessToken = async (accountId, audience = MAIL.audience) => {
    const resourceServer = new provider.ResourceServer(audience, { scope: MAIL.scope, audience, accessTokenFormat: "jwt", accessTokenTTL: 600 });
    return new provider.AccessToken({ accountId, client: await provider.Client.find(CLIENT.id), scope: MAIL.scope, resourceServer }).save();
  };
  return { issuer: provider.issuer, ca, accessToken, close: () => server.close().closeAllConnections() };
}
