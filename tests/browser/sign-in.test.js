// OpenID Connect, required two-factor authentication and passkeys.
// The scenarios need the users anna, bob and chen in the group team, with POSTHOUSE_PASSWORD, and POSTHOUSE_URL must be the node's public URL.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { after, before } from "node:test";
import { connect } from "node:tls";

import { codeOf } from "./authenticator.js";
import { assertAccessible, finish, launch, need, open, signOn } from "./browser.js";
import { CLIENT, MAIL, startProvider } from "./identity-provider.js";
import { defer, expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL");
const PASSWORD = need("POSTHOUSE_PASSWORD");
const PORTS = JSON.parse(need("POSTHOUSE_PORTS"));
/** For each protocol: the commands before authentication, the prefix of its command, and the patterns of a challenge and of the result. */
const PROTOCOLS = {
  imaps: { command: "a AUTHENTICATE", challenge: /^\+ /, accepted: /^a OK/, refused: /^a (NO|BAD)/ },
  pop3s: { command: "AUTH", challenge: /^\+ /, accepted: /^\+OK/, refused: /^-ERR/ },
  submissions: { hello: "EHLO client.test\r\n", command: "AUTH", challenge: /^334 /, accepted: /^235 /, refused: /^[45]/ },
};

let browser, provider;
/** The administrator's tab of the running scenario. */
let admin;
before(async () => {
  browser = await launch([`--host-resolver-rules=MAP ${new globalThis.URL(URL).hostname} 127.0.0.1`]);
  provider = await startProvider([`${URL}/`, `${URL}/admin/`]);
});
after(async () => {
  await browser?.close();
  provider?.close();
});

const heading = (page, name) => page.getByRole("heading", { name, level: 1 });
const click = (page, name) => page.getByRole("button", { name, exact: true }).click();
const inbox = (page) => page.getByRole("link", { name: /^Inbox/ });

/** Sends an API request from the page, and returns the status and the body. */
function call(page, method, path, body) {
  return page.evaluate(async ([method, path, body]) => {
    const response = await fetch(`/api/v1${path}`, { method, body, headers: { "X-Posthouse-Request": "1", "Content-Type": "application/json" } });
    return { status: response.status, body: await response.json().catch(() => null) };
  }, [method, path, JSON.stringify(body)]);
}

const failures = async () => JSON.stringify((await call(admin.page, "GET", "/failures")).body);

/** Opens a page that may visit the provider. */
async function openTab() {
  const tab = await open(browser, URL);
  tab.expected.push(new RegExp(`^request to ${provider.issuer.replaceAll(".", "\\.")}/`));
  return tab;
}

/** Calls the API from the administrator's page, because only the browser can resolve the node's public name. */
async function api(method, path, data) {
  const { status, body } = await call(admin.page, method, path, data);
  assert.ok(status < 300, `${method} ${path}: ${status} ${JSON.stringify(body)}`);
  return body;
}

/** Signs the administrator in. The provider and the two-factor policy are removed when the scenario ends. */
async function openAdmin() {
  admin = await openTab();
  await signOn(admin.page, `${URL}/admin`, "admin", PASSWORD);
  await heading(admin.page, "Dashboard").waitFor();
  defer(async () => {
    await api("PUT", "/two-factor-policy", { groups: [], grace_days: 0 });
    if ((await api("GET", "/oidc")).configured) await api("DELETE", "/oidc");
  });
}

async function enableProvider() {
  const settings = {
    enabled: true, name: "Microsoft Entra ID", issuer: provider.issuer, ca: provider.ca, client_id: CLIENT.id,
    subject_claim: "oid", login_claim: "upn", mail_audience: MAIL.audience, mail_scope: MAIL.scope,
  };
  await api("PUT", "/oidc", { settings, client_secret: CLIENT.secret });
}

async function atProvider(page, user, methods = "pwd") {
  await page.getByLabel("User", { exact: true }).fill(user);
  await page.getByLabel("Methods").fill(methods);
  await click(page, "Next");
}

async function byProvider(path, user, methods) {
  const tab = await openTab();
  await tab.page.goto(`${URL}${path}`);
  await click(tab.page, "Sign in with Microsoft Entra ID");
  await atProvider(tab.page, user, methods);
  return tab;
}

/** Returns whether a mail protocol accepts a SASL initial response. */
async function accepts(protocol, mechanism, message) {
  const { hello = "", command, challenge, accepted, refused } = PROTOCOLS[protocol];
  const socket = connect({ host: "127.0.0.1", port: Number(PORTS[protocol].split(":")[1]), rejectUnauthorized: false });
  try {
    await once(socket, "secureConnect");
    const lines = createInterface({ input: socket })[Symbol.asyncIterator]();
    await lines.next();
    socket.write(hello);
    if (hello) while (!(await lines.next()).value.startsWith("250 "));
    // The token is sent after the command, because it exceeds the length of a POP3 command.
    const responses = [message, "\x01"];
    socket.write(`${command} ${mechanism}\r\n`);
    for await (const line of lines) {
      if (challenge.test(line)) socket.write(`${Buffer.from(responses.shift()).toString("base64")}\r\n`);
      else if (accepted.test(line) || refused.test(line)) return accepted.test(line);
    }
    throw new Error("the server closed the connection");
  } finally {
    socket.destroy();
  }
}

scenario("an administrator configures the provider, sees the claims of a trial and links the own account", async () => {
  await openAdmin();
  const { page } = admin;
  await page.goto(`${URL}/admin/oidc`);
  await click(page, "Set up a provider");
  // The ID tokens of AD FS have no custom claims by default.
  await page.getByLabel("Product").selectOption("AD FS");
  await expect(page.getByLabel("Claim that identifies a user permanently")).toHaveValue("sub");
  await page.getByLabel("Product").selectOption("Microsoft Entra ID");
  const fields = { "Issuer URL": `${provider.issuer}/`, "Client ID": CLIENT.id, "Client secret": CLIENT.secret, "Trusted CAs": provider.ca, "Audience of": MAIL.audience, "Scope of": MAIL.scope };
  for (const [label, value] of Object.entries(fields)) await page.getByLabel(label).fill(value);
  await assertAccessible(page);
  await click(page, "Save");
  await page.getByText(`calls its issuer ${provider.issuer};`).first().waitFor();
  await page.getByLabel("Issuer URL").fill(provider.issuer);
  await click(page, "Save");

  await click(page, "Trial sign-in");
  await atProvider(page, "admin");
  await page.getByText("the privileged account admin@example.test has not been linked").waitFor();
  await expect.poll(async () => JSON.parse(await page.getByLabel("Claims").innerText()).oid).toBe("oid-admin");
  await click(page, "Link this user to my account");
  await page.getByText("This user can now sign in to your account.").waitFor();
  assert.equal((await call(page, "POST", "/session/oidc", {})).body.code, "not_available");

  await click(page, "Change");
  await page.getByRole("switch", { name: "Let users sign in" }).check();
  await click(page, "Save");
  await page.getByRole("dialog").waitFor({ state: "hidden" });
  for (const path of ["/oidc", "/audit"]) assert.doesNotMatch(JSON.stringify(await call(page, "GET", path)), /canary/);

  const tab = await byProvider("/admin/", "admin");
  await heading(tab.page, "Dashboard").waitFor();
});

scenario("a user reaches the requested page of webmail, and the response cannot be replayed", async () => {
  await openAdmin();
  await enableProvider();
  const { page } = await openTab();
  await page.goto(`${URL}/settings/account`);
  await click(page, "Sign in with Microsoft Entra ID");
  const finishing = page.waitForRequest((request) => request.method() === "PUT");
  await atProvider(page, "anna");
  const response = (await finishing).postDataJSON();
  await heading(page, "Your account").waitFor();

  // The recent sign-in replaces the password, which a user of the provider may not have.
  await click(page, "Add an app password");
  await page.getByLabel("Device or app").fill("phone");
  await click(page, "Create");
  await page.getByLabel("App password", { exact: true }).waitFor();

  assert.match((await call(page, "PUT", "/session/oidc", response)).body.message, /already used/);
  assert.match((await call(admin.page, "PUT", "/session/oidc", response)).body.message, /not started in this browser/);
  await expect.poll(failures).toMatch(/not started in this browser.*already used/);
});

scenario("a refusal by the provider or by the node is explained", async () => {
  await openAdmin();
  await enableProvider();
  for (const [user, text] of [["denied", "<b>Not assigned</b>"], ["nobody", "no account has the name nobody@example.test (oid oid-nobody)"]]) {
    const tab = await byProvider("/", user);
    await tab.page.getByRole("alert").getByText(text).waitFor();
    await finish(tab);
  }
});

scenario("IMAP, POP3 and SMTP accept the provider's access tokens", async () => {
  await openAdmin();
  await enableProvider();
  const [valid, foreign] = [await provider.accessToken("anna"), await provider.accessToken("anna", "urn:other")];
  for (const protocol of Object.keys(PROTOCOLS)) {
    for (const [mechanism, header] of [["XOAUTH2", "user=anna@example.test"], ["OAUTHBEARER", "n,a=anna@example.test,"]]) {
      assert.equal(await accepts(protocol, mechanism, `${header}\x01auth=Bearer ${valid}\x01\x01`), true, `${protocol} ${mechanism}`);
      assert.equal(await accepts(protocol, mechanism, `${header}\x01auth=Bearer ${foreign}\x01\x01`), false, `${protocol} ${mechanism}`);
    }
  }
  await expect.poll(failures).toMatch(/another audience: urn:other/);
});

async function requireOfGroup(days) {
  const { page } = admin;
  await page.goto(`${URL}/admin/two-factor`);
  await click(page, "Change");
  if (days > 0) {
    await page.getByRole("combobox", { name: "members of these groups" }).fill("team");
    await page.getByRole("option", { name: "team" }).click();
  }
  await page.getByLabel("Grace period in days").fill(String(days));
  await click(page, "Save");
  await page.getByRole("dialog").waitFor({ state: "hidden" });
}

scenario("a passkey that is added during the grace period is the only way in afterwards", async () => {
  await openAdmin();
  await requireOfGroup(7);
  await admin.page.getByText("Users without a second factor: 3").waitFor();
  await assertAccessible(admin.page);

  const tab = await openTab();
  const { page } = tab;
  const devtools = await tab.context.newCDPSession(page);
  await devtools.send("WebAuthn.enable");
  await devtools.send("WebAuthn.addVirtualAuthenticator", { options: { protocol: "ctap2", transport: "internal", hasResidentKey: true, hasUserVerification: true, isUserVerified: true } });
  await signOn(page, URL, "chen", PASSWORD);
  await page.getByRole("status").getByText("your account requires an authenticator app or a passkey").waitFor();
  await page.goto(`${URL}/settings/account`);
  // Like the extensions of some password managers, return a plain object without methods.
  await page.evaluate(() => {
    const create = navigator.credentials.create.bind(navigator.credentials);
    navigator.credentials.create = async (options) => {
      const { type, rawId, response } = await create(options);
      return { type, rawId, response: { clientDataJSON: response.clientDataJSON, attestationObject: response.attestationObject } };
    };
  });
  await click(page, "Add a passkey");
  await page.getByLabel("Device or app").fill("laptop");
  await page.getByLabel("Your password").fill(PASSWORD);
  await click(page, "Continue");
  await page.getByRole("list", { name: "Passkeys" }).getByText("laptop").waitFor();
  assert.equal(await accepts("imaps", "PLAIN", `\0chen\0${PASSWORD}`), true);

  await requireOfGroup(0);
  await admin.page.getByText("Users without a second factor: 2").waitFor();
  assert.equal((await call(page, "GET", "/session")).status, 401);
  assert.equal(await accepts("imaps", "PLAIN", `\0chen\0${PASSWORD}`), false);
  await signOn(page, URL, "chen", PASSWORD);
  await page.getByRole("alert").getByText("Sign in with your passkey.").waitFor();
  // The password can neither add another factor nor replace itself.
  assert.equal((await call(page, "POST", "/session/second-step/enrolment")).body.code, "second_step_passkey");
  assert.equal((await call(page, "POST", "/session", { name: "chen", password: PASSWORD, new_password: "an even better one 8" })).body.code, "second_step_passkey");
  assert.equal((await call(page, "POST", "/session", { name: "chen", password: PASSWORD })).body.code, "second_step_passkey");

  const asserting = page.waitForRequest((request) => request.method() === "PUT");
  await click(page, "Use a passkey");
  const assertion = (await asserting).postDataJSON();
  await inbox(page).waitFor();
  assert.equal((await call(page, "PUT", "/session/passkey", assertion)).status, 401);
  await expect.poll(failures).toMatch(/the challenge was replayed/);
  const [passkey] = (await call(page, "GET", "/session/credentials")).body.passkeys;
  assert.equal((await call(page, "DELETE", `/session/passkeys/${passkey.id}`)).status, 409);
});

scenario("a user without a second factor must set one up, and needs it after the provider too", async () => {
  await openAdmin();
  await enableProvider();
  const members = [];
  for (const name of ["dora", "emil"]) members.push((await api("POST", "/users", { name, password: PASSWORD })).id);
  const group = await api("POST", "/groups", { name: "finance", members });
  await api("PUT", "/two-factor-policy", { groups: [group.id], grace_days: 0 });
  const tab = await openTab();
  const { page } = tab;
  await signOn(page, URL, "dora", PASSWORD);
  const key = await page.getByLabel("Key", { exact: true }).innerText();
  assert.equal((await call(page, "GET", "/session")).status, 401);
  await assertAccessible(page);
  await page.getByLabel("Verification code").fill(codeOf(key));
  await click(page, "Sign in");
  await page.getByLabel("Recovery codes").waitFor();
  await click(page, "Continue");
  await inbox(page).waitFor();
  await finish(tab);

  const multiple = await byProvider("/", "emil", "pwd mfa");
  await inbox(multiple.page).waitFor();
  await finish(multiple);

  // A factor that has been set up applies without the policy too.
  await api("PUT", "/two-factor-policy", { groups: [], grace_days: 0 });
  const single = await byProvider("/", "dora");
  const code = single.page.getByLabel("Verification code or recovery code");
  await code.fill("wrong");
  await click(single.page, "Sign in");
  await single.page.getByRole("alert").getByText("The code is incorrect").waitFor();
  await code.fill(codeOf(key, 1));
  await click(single.page, "Sign in");
  await inbox(single.page).waitFor();
});

scenario("webmail warns before a password expires, until it is changed", async () => {
  await openAdmin();
  const setMaxAge = (value) => api("PUT", "/settings/auth.password.max_age_days", { value });
  defer(() => setMaxAge(null));
  await setMaxAge(3);
  await api("POST", "/users", { name: "frida", password: PASSWORD });
  const { page } = await openTab();
  await signOn(page, URL, "frida", PASSWORD);
  const warning = page.getByRole("status").filter({ hasText: "Your password expires soon" });
  await warning.waitFor();
  await assertAccessible(page);
  await warning.getByRole("link", { name: "Change your password" }).click();
  await page.getByLabel("Current password").waitFor();
  await expect(warning).toBeHidden();

  await page.reload();
  await warning.waitFor();
  await setMaxAge(90);
  await page.getByLabel("Current password").fill(PASSWORD);
  for (const field of await page.locator("input[autocomplete=new-password]").all()) await field.fill("an even better one 8");
  await page.getByLabel("Current password").press("Enter");
  await page.getByText("Your password has been changed").waitFor();
  await expect(warning).toBeHidden();
});
