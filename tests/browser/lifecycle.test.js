// An account is linked to a directory entry and made local again, and the leaver policy is applied.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the users admin and anna
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, httpClient, launch, need, shot } from "./browser.js";
import { api, openConsole } from "./console.js";
import { expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL");

let browser;
before(async () => {
  browser = await launch();
});
after(async () => {
  await browser?.close();
});

/** Adds a SCIM connection, and returns a function that sends a request to it. */
async function connectScim(name) {
  const { token } = await api("POST", "/sources/scim", { name });
  const client = await httpClient(browser);
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/scim+json" };
  return async (method, path, body) => {
    const data = JSON.stringify(body);
    const response = await client.fetch(`${URL}/scim/v2${path}`, { method, headers, data });
    assert.ok(response.ok(), await response.text());
    return response.json();
  };
}

/** Turns on a step of the leaver policy, and returns the domain's dialog without saving it. */
async function addStep(page, step) {
  await page.goto(`${URL}/admin/domains`);
  await page.getByRole("button", { name: "example.test", exact: true }).click();
  const editor = page.getByRole("dialog", { name: "example.test" });
  await editor.getByRole("checkbox", { name: step }).check();
  return editor;
}

async function save(editor) {
  await editor.getByRole("button", { name: "Save", exact: true }).click();
  await expect(editor).toBeHidden();
}

scenario("a local user is linked to a directory entry, and made local again", async () => {
  const anna = (await api("GET", "/users/anna")).id;
  const scim = await connectScim("entra");
  await scim("POST", "/Users", { userName: "anna@example.test", displayName: "Anna Example" });
  const { page } = await openConsole(browser, {
    path: "/account-matches",
    title: "Account matches",
  });
  const match = page.getByRole("row", { name: /anna~.*Ready to link/ });
  await expect(match.getByRole("checkbox", { name: "Select anna" })).toBeChecked();
  await assertAccessible(page);
  await shot(page, "account-matches");

  await page.getByRole("button", { name: "Preview the selected matches (1)" }).click();
  const link = page.getByRole("dialog", { name: "Link accounts" });
  await expect(link.getByRole("row", { name: /anna~.*anna@example\.test/ })).toBeVisible();
  assert.equal((await api("GET", `/users/${anna}`)).mapped, false);
  await assertAccessible(page);
  await shot(page, "account-link");
  await link.getByRole("button", { name: "Link accounts" }).click();
  await expect(link).toBeHidden();
  await expect(page.getByText("No matches are waiting")).toBeVisible();
  assert.equal((await api("GET", `/users/${anna}`)).mapped, true);

  await page.goto(`${URL}/admin/users/${anna}?tab=sign-in`);
  await page.getByRole("button", { name: "Make local" }).click();
  const local = page.getByRole("dialog", { name: "Make local" });
  await expect(local.getByRole("row", { name: /^anna/ })).toBeVisible();
  await assertAccessible(page);
  await shot(page, "make-local");
  await local.getByRole("button", { name: "Make local" }).click();
  // The password must stay visible after the page behind the dialog has been refreshed.
  await expect(page.getByText("Former directory entry")).toBeVisible();
  await expect(page.getByLabel("Account enabled", { exact: true })).toBeChecked();
  await expect(local.getByRole("code")).toBeVisible();
  await assertAccessible(page);
  await shot(page, "make-local-password");
  const password = await local.getByRole("code").textContent();
  await local.getByRole("button", { name: "Close" }).last().click();
  await expect(local).toBeHidden();
  await shot(page, "made-local");

  const client = await httpClient(browser);
  const session = await client.post(`${URL}/api/v1/session`, {
    headers: { "x-posthouse-request": "1" },
    data: { name: "anna", password },
  });
  // Only the right password gets this answer.
  assert.equal((await session.json()).code, "password_expired");
  assert.equal((await api("GET", `/users/${anna}`)).mapped, false);
});

scenario("a leaver has a timeline, and a step that is added later is confirmed", async () => {
  const scim = await connectScim("okta");
  const entry = await scim("POST", "/Users", {
    userName: "dora@example.test",
    displayName: "Dora Example",
  });
  const dora = (await api("GET", "/users/dora")).id;
  const { page } = await openConsole(browser, { path: "/leavers", title: "Leavers" });
  await expect(page.getByText("There are no leavers")).toBeVisible();

  const editor = await addStep(page, "Answer senders automatically");
  await expect(editor.getByText("Present leavers whom this change affects: 0.")).toBeVisible();
  await save(editor);
  await page.goto(`${URL}/admin/users/${dora}?tab=sign-in`);
  const timeline = page.getByRole("table", { name: "Leaver policy" });
  const reply = timeline.getByRole("row", { name: /^Answer senders automatically/ });
  await expect(reply).toContainText(/Day 0\s*Planned/);
  await assertAccessible(page);
  await shot(page, "leaver-sign-in");

  await scim("PATCH", `/Users/${entry.id}`, {
    schemas: ["urn:ietf:params:scim:api:messages:2.0:PatchOp"],
    Operations: [{ op: "replace", path: "active", value: false }],
  });
  // A background job records the departure, and the page does not refresh itself.
  const departure = () => api("GET", `/users/${dora}/departure`);
  await expect.poll(departure).toMatchObject({ steps: [{ step: "reply", state: "done" }] });
  await page.goto(`${URL}/admin/leavers`);
  const leaver = page.getByRole("row", { name: /^dora@example\.test/ });
  await expect(leaver).toContainText("Has left");
  await leaver.getByRole("button").click();
  await expect(reply).toContainText("Done");

  await addStep(page, "Refuse new mail");
  await expect(editor.getByText("Waiting for confirmation afterwards: 1.")).toBeVisible();
  await assertAccessible(page);
  await shot(page, "leaver-policy");
  await editor.getByLabel("Days until: Refuse new mail").fill("30");
  await save(editor);

  await page.goto(`${URL}/admin/leavers`);
  const notice = page.getByText("Departures that wait for confirmation: 1");
  await expect(notice).toBeVisible();
  await expect(leaver).toContainText("Unconfirmed steps");
  await assertAccessible(page);
  await shot(page, "leavers");
  await leaver.getByRole("button").click();
  const reject = timeline.getByRole("row", { name: /^Refuse new mail/ });
  await expect(reject).toContainText("Waits for confirmation");
  await assertAccessible(page);
  await shot(page, "leaver-timeline");
  await page.getByRole("button", { name: "Confirm this departure" }).click();
  await expect(leaver).toContainText(/Has left\s*Refuse new mail/);
  await expect(notice).toBeHidden();
  const { state, after_days } = (await departure()).steps[1];
  assert.deepEqual([state, after_days], ["planned", 30]);
});
