// Restricts administration to networks, and installs certificates from a PFX file, from PEM files and through a signing request.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, go, launch, need, PHONE, shot } from "./browser.js";
import { api, openConsole, resetAfterwards, signedIn } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const PASSWORD = need("POSTHOUSE_PASSWORD");
/** A second loopback address, which stands for another network. */
const ELSEWHERE = "127.0.0.2";
const NEW_CERTIFICATE = "req -x509 -nodes -days 90 -newkey ec -pkeyopt ec_paramgen_curve:P-256";

const folder = mkdtempSync(join(tmpdir(), "certificates-"));
const openssl = (words) => execFileSync("openssl", words.split(" "), { cwd: folder, stdio: "pipe" });

let browser;
/** The page of the running scenario. */
let page;
before(async () => {
  openssl(`${NEW_CERTIFICATE} -subj /CN=Company -keyout ca.key -out ca.pem`);
  browser = await launch();
});
after(async () => {
  rmSync(folder, { recursive: true });
  await browser?.close();
});

/** Calls the API as the administrator, over a new connection from the given address. */
async function callFrom(localAddress, method, path, body) {
  const headers = { "x-posthouse-request": "1", "content-type": "application/json" };
  const call = request(`${URL}/api/v1/${path}`, { method, headers, localAddress, auth: `admin:${PASSWORD}`, agent: false, rejectUnauthorized: false });
  const [response] = await once(call.end(body && JSON.stringify(body)), "response");
  return { status: response.statusCode, names: response.socket.getPeerCertificate().subjectaltname, body: await json(response) };
}

const presentedNames = async () => (await api("GET", "/tls")).presented.names;

/** Opens the certificate page. The node returns to its built-in certificate when the scenario ends. */
async function openCertificate() {
  defer(async () => {
    const tls = await api("GET", "/tls");
    if (tls.request) await api("DELETE", "/tls/request");
    if (tls.given) await api("DELETE", "/tls");
  });
  ({ page } = await openConsole(browser, { path: "/certificate", title: "TLS certificate" }));
}

/** Waits until the node has loaded the certificate, and checks that a new connection receives it. */
async function assertServed(name) {
  await page.getByText(`Valid for ${name}`).waitFor();
  await expect.poll(presentedNames).toContain(name);
  assert.equal((await callFrom("127.0.0.1", "GET", "session")).names, `DNS:${name}`);
}

/** Changes the window size, and waits until the menu has slid in or out. */
async function resize(size) {
  await page.setViewportSize(size);
  await page.evaluate(async () => {
    await new Promise(requestAnimationFrame);
    await Promise.allSettled(document.getAnimations().filter((one) => one instanceof CSSTransition).map((one) => one.finished));
  });
}

async function assertUsable(name) {
  await assertAccessible(page);
  await shot(page, name);
  await resize(PHONE);
  try {
    await shot(page, `${name}-phone`);
    await assertFits(page);
  } finally {
    await resize(DESK);
  }
}

async function chooseFile(label, name) {
  const chooser = page.waitForEvent("filechooser");
  await page.getByRole("dialog").getByLabel(label, { exact: true }).click();
  await (await chooser).setFiles(join(folder, name));
}

const click = (name) => page.getByRole("button", { name, exact: true }).click();
const issue = (name) => openssl(`${NEW_CERTIFICATE} -subj /CN=${name} -addext subjectAltName=DNS:${name} -CA ca.pem -CAkey ca.key -keyout leaf.key -out leaf.pem`);

scenario("administration is restricted to networks without locking the administrator out", async () => {
  ({ page } = await openConsole(browser));
  resetAfterwards("admin.networks");
  await go(page, "Admin access");
  await page.getByLabel("Allowed networks").fill("10.0.0.0/8");
  await click("Save");
  await page.getByRole("alert").getByText("This change would lock you out").waitFor();
  await assertUsable("admin-access");
  assert.equal((await callFrom(ELSEWHERE, "GET", "users")).status, 200);

  await click("Add my IP address");
  await click("Save");
  await page.getByRole("heading", { name: "Administration is restricted to these networks" }).waitFor();
  assert.equal((await callFrom(ELSEWHERE, "GET", "users")).body.code, "outside_admin_networks");
  assert.equal((await callFrom(ELSEWHERE, "GET", "session/password")).status, 200);

  await page.getByText("The networks were saved").waitFor();
  await page.getByLabel("Allowed networks").fill("");
  await click("Save");
  await page.getByRole("heading", { name: "Administration is allowed from all networks" }).waitFor();
  await page.getByText("The networks were saved").waitFor();
  assert.equal((await callFrom(ELSEWHERE, "GET", "users")).status, 200);
});

scenario("an administrator outside the networks is told why the admin pages are missing", async () => {
  ({ page } = await signedIn(browser));
  const restrict = async (value) => assert.equal((await callFrom(ELSEWHERE, "PUT", "settings/admin.networks", { value })).status, 200);
  await restrict(ELSEWHERE);
  try {
    await page.goto(`${URL}/admin/`);
    await page.getByText("Administration is not allowed from your IP address 127.0.0.1").waitFor();
    await page.getByRole("navigation", { name: "Main menu" }).getByRole("link", { name: "Dashboard" }).waitFor();
    await expect(page.getByRole("navigation", { name: "Main menu" }).getByRole("button", { name: "Accounts" })).toHaveCount(0);
    await assertUsable("admin-access-outside");
  } finally {
    await restrict("");
    await page.reload();
  }
  await page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
});

scenario("the built-in certificate is shown with its names and expiry", async () => {
  ({ page } = await openConsole(browser));
  await go(page, "TLS certificate");
  await page.getByText(/The certificate of node \S+ covers .*localhost and is valid until .*\d{4}/).waitFor();
  await assertUsable("certificate");
});

scenario("a PFX file is imported", async () => {
  await openCertificate();
  issue("pfx.example.test");
  openssl("pkcs12 -export -legacy -in leaf.pem -inkey leaf.key -certfile ca.pem -passout pass:secret -out mail.pfx");
  await click("Import a PFX file");
  await chooseFile("PFX file (.pfx, .p12)", "mail.pfx");
  await page.getByLabel("Password of the file").fill("guessed");
  await click("Install certificate");
  await page.getByRole("alert").getByText("The password is wrong.").waitFor();
  await assertUsable("certificate-pfx");
  await page.getByLabel("Password of the file").fill("secret");
  await click("Install certificate");
  await assertServed("pfx.example.test");
});

scenario("PEM files are uploaded", async () => {
  await openCertificate();
  issue("pem.example.test");
  await click("Upload PEM files");
  await chooseFile("Certificate chain", "leaf.pem");
  await chooseFile("Private key", "leaf.key");
  await assertUsable("certificate-pem");
  await click("Install certificate");
  await assertServed("pem.example.test");
});

scenario("a signing request is created, signed and completed", async () => {
  await openCertificate();
  issue("other.example.test");
  await click("Create a signing request (CSR)");
  await page.getByRole("dialog").getByLabel("Host names").fill("csr.example.test");
  await page.getByLabel("Key type").selectOption("ECDSA P-256");
  await assertUsable("certificate-request");
  await click("Create request");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  const download = page.waitForEvent("download");
  await click("Save as a file");
  await (await download).saveAs(join(folder, "mail.csr"));
  await assertUsable("certificate-pending");

  openssl("x509 -req -in mail.csr -CA ca.pem -CAkey ca.key -copy_extensions copy -days 90 -outform DER -out issued.cer");
  await click("Complete the request");
  await chooseFile("Issued certificate", "leaf.pem");
  await click("Install certificate");
  await page.getByRole("alert").getByText("The certificate was not issued for the pending request.").waitFor();
  await assertUsable("certificate-complete");
  await chooseFile("Issued certificate", "issued.cer");
  await chooseFile("Intermediate certificates, if they are in a separate file", "ca.pem");
  await click("Install certificate");
  await assertServed("csr.example.test");
  await expect(page.getByRole("region", { name: "Pending signing request" })).toHaveCount(0);
});

scenario("a signing request is deleted", async () => {
  await openCertificate();
  await click("Create a signing request (CSR)");
  await click("Create request");
  await click("Delete");
  await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
  await page.getByRole("region", { name: "Pending signing request" }).waitFor({ state: "detached" });
  await expect.poll(async () => (await api("GET", "/tls")).request).toBeNull();
});
