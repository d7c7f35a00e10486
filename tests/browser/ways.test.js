// Service accounts and client certificates, against a node that runs; what the pages say is tried by IMAP.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before } from "node:test";

import { assertFits, launch, loaded, need, PHONE, shot } from "./browser.js";
import { api, openConsole, overrideSetting, resetAfterwards, signedIn } from "./console.js";
import { authenticate } from "./imap.js";
import { defer, expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const NAME = process.env.POSTHOUSE_ADMIN ?? "admin";
const PASSWORD = need("POSTHOUSE_PASSWORD");
const IMAPS = Number(need("POSTHOUSE_IMAPS"));
// authority.pem, and for anna, bob and chen NAME.pem with NAME.key
const FILES = need("POSTHOUSE_CERTIFICATES");

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const administrator = (path, title, viewport) => openConsole(browser, { path, title, viewport });

async function choose(page, dialog, label, name) {
  await dialog.getByLabel(label).fill(name);
  await page.getByRole("option", { name: new RegExp(name, "i") }).first().click();
}

/** Until it answers as expected: what is decided at one place is known everywhere within moments. */
async function becomes(expected, attempt) {
  await expect.poll(attempt).toMatch(new RegExp(`^${expected}`));
}

scenario("a service account opens the mailboxes that it may open, and no others, until the right is withdrawn", async () => {
  const tab = await administrator("/service-accounts", "Service accounts");
  const { page } = tab;
  const dialog = page.getByRole("dialog").first();
  await page.getByText("There are no service accounts").waitFor();
  await shot(page, "service-accounts-none");
  await page.getByRole("button", { name: "Add a service account" }).click();
  await dialog.getByLabel("Username").fill("archive");
  await dialog.getByRole("button", { name: "Add", exact: true }).click();
  await dialog.getByText("Choose at least one user, group or domain").waitFor();
  await choose(page, dialog, "Add a user or a group", "team");
  for (const service of ["Mail (POP3)", "Sending", "Address book"]) await dialog.getByRole("checkbox", { name: service }).uncheck();
  await dialog.getByLabel("Allowed networks").fill("the office");
  await dialog.getByRole("button", { name: "Add", exact: true }).click();
  await dialog.getByRole("alert").waitFor();
  await shot(page, "service-account-refused");
  const left = await tab.context.request.get(`${URL}/api/v1/users?search=archive`, { ignoreHTTPSErrors: true });
  assert.equal((await left.json()).total, 0, "nothing half made stays");
  await dialog.getByLabel("Allowed networks").fill("127.0.0.0/8");
  await dialog.getByRole("button", { name: "Add", exact: true }).click();
  const password = await dialog.getByLabel("Password", { exact: true }).innerText();
  await shot(page, "service-account-made");
  await dialog.getByRole("button", { name: "Close" }).last().click();
  const row = page.getByRole("row", { name: /^archive/ });
  for (const text of ["team", "Mail (IMAP)", "127.0.0.0/8"]) await row.getByText(text, { exact: true }).waitFor();

  const as = (whom) => authenticate(IMAPS, "PLAIN", `${whom}\0archive\0${password}`);
  await becomes("OK", () => as("anna"));
  assert.match(await as(NAME), /^NO/, "who is not in the group");
  await page.reload();
  await page.getByRole("row", { name: /acts as anna by PLAIN/ }).waitFor();
  await shot(page, "service-accounts");

  await row.getByRole("button", { name: "archive" }).click();
  await dialog.getByRole("button", { name: /^Remove team/ }).click();
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.getByText("Choose at least one user, group or domain").waitFor();
  await choose(page, dialog, "Add a user or a group", "bob");
  await shot(page, "service-account");
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "hidden" });
  await becomes("NO", () => as("anna"));
  await becomes("OK", () => as("bob"));

  await row.getByRole("button", { name: "archive" }).click();
  await dialog.getByRole("button", { name: "Revoke" }).click();
  await page.getByRole("dialog", { name: /^Revoke/ }).last().getByRole("button", { name: "Revoke" }).click();
  await page.getByText("There are no service accounts").waitFor();
  await becomes("NO", () => as("bob"));
});

const file = (name) => join(FILES, name);
const external = (name) =>
  authenticate(IMAPS, "EXTERNAL", "", { cert: readFileSync(file(`${name}.pem`)), key: readFileSync(file(`${name}.key`)) })
    // without being asked for one, the client shows none, and EXTERNAL is not there
    .catch((error) => `NO ${error.message}`);

scenario("certificates of a trusted authority sign on, and so do those that are registered", async () => {
  resetAfterwards("auth.certificates.ask");
  const { page } = await administrator("/client-certificates", "Client certificates");
  const dialog = page.getByRole("dialog").first();
  assert.match(await external("anna"), /^(NO|BAD)/);
  await page.getByRole("switch", { name: "Request client certificates" }).click();
  await page.getByRole("button", { name: "Add a trusted CA" }).click();
  await dialog.getByRole("button", { name: "Add", exact: true }).click();
  await dialog.getByText("A certificate file is required").waitFor();
  const upload = dialog.locator("input[type=file]");
  await upload.setInputFiles(file("anna.pem"));
  await dialog.getByRole("button", { name: "Add", exact: true }).click();
  await dialog.getByRole("alert").getByText(/not a CA certificate/).waitFor();
  await shot(page, "authority-refused");
  await upload.setInputFiles(file("authority.pem"));
  await dialog.getByRole("button", { name: "Add", exact: true }).click();
  await dialog.waitFor({ state: "hidden" });
  await becomes("OK", () => external("anna"));

  await page.goto(`${URL}/users`);
  await page.getByRole("button", { name: "Bob Example", exact: true }).click();
  await page.getByRole("tab", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Add a certificate" }).click();
  const adding = page.getByRole("dialog", { name: "Add a certificate" });
  await adding.locator("input[type=file]").setInputFiles(file("bob.pem"));
  await adding.getByLabel("Device or app").fill("scanner");
  await shot(page, "certificate-add");
  await adding.getByRole("button", { name: "Register" }).click();
  await adding.waitFor({ state: "hidden" });
  const certificate = page.getByRole("listitem").filter({ hasText: "scanner" });
  await certificate.getByText("Valid until").waitFor();
  await certificate.scrollIntoViewIfNeeded();
  await shot(page, "user-certificates");

  await page.goto(`${URL}/client-certificates`);
  const trusted = page.getByRole("table", { name: "Trusted CAs" });
  await page.getByRole("table", { name: "User certificates" }).getByRole("row", { name: /bob@example.test scanner/ }).waitFor();
  await shot(page, "client-certificates");
  await trusted.getByRole("row").last().getByRole("button").click();
  await dialog.getByText("Valid until").waitFor();
  await shot(page, "authority");
  await dialog.getByRole("button", { name: "Remove" }).click();
  await page.getByRole("dialog", { name: /^Remove/ }).last().getByRole("button", { name: "Remove" }).click();
  await page.getByText("There are no trusted CAs").waitFor();
  await becomes("NO", () => external("anna"));
  await becomes("OK", () => external("bob"));
});

scenario("users register a certificate for themselves, with their password, and take it back", async () => {
  await overrideSetting("auth.certificates.ask", true);
  const { page } = await signedIn(browser, { name: "chen" });
  await page.goto(`${URL}/account`);
  await page.getByRole("heading", { name: "Certificates" }).waitFor();
  await page.getByRole("button", { name: "Add a certificate" }).click();
  const dialog = page.getByRole("dialog").first();
  await dialog.locator("input[type=file]").setInputFiles(file("chen.pem"));
  await dialog.getByLabel("Device or app").fill("laptop");
  await dialog.getByLabel("Your password").fill("not the right one");
  await dialog.getByRole("button", { name: "Register" }).click();
  await dialog.getByRole("alert").waitFor();
  await dialog.getByLabel("Your password").fill(PASSWORD);
  await dialog.getByRole("button", { name: "Register" }).click();
  await dialog.waitFor({ state: "hidden" });
  const certificate = page.getByRole("listitem").filter({ hasText: "laptop" });
  await certificate.waitFor();
  await shot(page, "account-certificates");
  await becomes("OK", () => external("chen"));
  await certificate.getByRole("button", { name: "Remove" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Remove" }).click();
  await certificate.waitFor({ state: "detached" });
  await becomes("NO", () => external("chen"));
});

scenario("these pages fit a telephone", async () => {
  await overrideSetting("auth.certificates.ask", true);
  const [{ id }] = (await api("GET", "/users?search=anna")).items;
  await api("POST", `/users/${id}/certificates`, { label: "copier", certificate: readFileSync(file("anna.pem"), "utf8") });
  const { certificate } = (await api("GET", "/client-certificates")).registered.find((one) => one.user === id);
  defer(() => api("DELETE", `/users/${id}/certificates?certificate=${certificate.id}`));
  const { page } = await administrator("/service-accounts", "Service accounts", PHONE);
  for (const [path, title] of [["/service-accounts", "Service accounts"], ["/client-certificates", "Client certificates"], ["/account", "Your account"]]) {
    await page.goto(`${URL}${path}`);
    await page.getByRole("heading", { name: title, level: 1 }).waitFor();
    await loaded(page);
    await assertFits(page);
    await shot(page, `phone${path.replace("/", "-")}`);
  }
  await page.goto(`${URL}/service-accounts`);
  await page.getByRole("button", { name: "Add a service account" }).click();
  await page.getByRole("dialog").getByLabel("Username").waitFor();
  await assertFits(page);
  await shot(page, "phone-service-account-add");
});
