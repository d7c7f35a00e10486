// The list of users and the page of a user. Each test checks the effect through the API or by delivering mail.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before } from "node:test";

import { assertAccessible, assertFits, go, httpClient, launch, loaded, need, PHONE, shot } from "./browser.js";
import { api, openConsole, overrideSetting, signedIn } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";
import { deliver } from "./smtp.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const PASSWORD = need("POSTHOUSE_PASSWORD");
const RUN = Date.now().toString(36);
const HEADERS = { "x-posthouse-request": "1" };

let browser;
/** The page of the running scenario. */
let page;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const addUser = (name, fields) => api("POST", "/users", { name: `${name}-${RUN}`, ...fields });
const receives = (user, count) => expect.poll(async () => (await api("GET", `/users/${user.id}`)).used_items, `messages of ${user.name}`).toBe(count);
const button = (name) => page.getByRole("button", { name, exact: true });
const openTab = (name) => page.getByRole("tab", { name, exact: true }).click();
const search = (text) => page.getByPlaceholder("Search name").fill(text);

async function openUser(user, tab) {
  await page.goto(`${URL}/admin/users/${user.id}?tab=${tab}`);
  await page.getByRole("heading", { name: user.name, level: 1 }).waitFor();
}

async function save() {
  await button("Save").click();
  await page.getByText("All changes have been saved.").waitFor();
}

scenario("a new user gets a group and a generated password that satisfies the policy", async () => {
  const name = `dora-${RUN}`;
  const group = await api("POST", "/groups", { name: `sales-${RUN}` });
  await overrideSetting("auth.password.min_length", 40);
  await overrideSetting("auth.password.classes", 4);
  ({ page } = await openConsole(browser));
  await go(page, "Users");
  await button("Add a user").click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Username").fill(name);
  await button("Generate password").click();
  await button("Copy").waitFor();
  const password = await dialog.getByLabel("Password", { exact: true }).inputValue();
  await dialog.getByRole("combobox", { name: "Groups" }).fill(group.name);
  await page.getByRole("option", { name: group.name }).click();
  await dialog.getByLabel("Full name").click();
  await assertAccessible(page);
  await shot(page, "users-add");
  await button("Save").click();
  await dialog.waitFor({ state: "hidden" });
  assert.deepEqual((await api("GET", `/groups/${group.id}`)).members.map((member) => member.name), [name]);
  const other = await httpClient(browser);
  assert.equal((await other.post(`${URL}/api/v1/session`, { data: { name, password }, headers: HEADERS })).status(), 200);
});

scenario("an additional address receives mail and does not become the primary address", async () => {
  ({ page } = await signedIn(browser));
  const user = await addUser("gita");
  const [second, third] = ["second", "third"].map((name) => user.mail.replace("gita", name));
  const primary = async () => (await api("GET", `/users/${user.id}`)).mail;
  await openUser(user, "account");
  await page.getByLabel("Additional addresses").fill(second);
  await save();
  await expect.poll(primary).toEqual(user.mail);
  await deliver(second);
  await receives(user, 1);

  await page.getByLabel("Primary address").fill(third);
  await save();
  await expect.poll(primary).toEqual(third);
  await deliver(second);
  await receives(user, 2);
});

scenario("a new user takes over the address of an alias, and keeps it after a move to another domain", async () => {
  const [name, host, former] = [`otto-${RUN}`, `branch-${RUN}.test`, `former-${RUN}.test`];
  const heir = await addUser("pia");
  const alias = await api("POST", "/aliases", { name, targets: [heir.mail] });
  const domain = await api("POST", "/domains", { name: host, aliases: [former] });
  defer(() => api("DELETE", `/domains/${domain.id}?force=true`));
  const named = async (kind) => (await api("GET", `/${kind}?search=${name}`)).items;
  ({ page } = await openConsole(browser, { path: "/users", title: "Users" }));
  await button("Add a user").click();
  await page.getByRole("dialog").getByLabel("Username").fill(name);
  await button("Save").click();
  const takeOver = page.getByRole("dialog", { name: "Take over the address?" });
  await takeOver.getByText(`The alias ${alias.mail} is deleted.`).waitFor();
  await assertAccessible(page);
  await shot(page, "users-take-over");
  await takeOver.getByRole("button", { name: "Cancel" }).click();
  await page.getByRole("alert").filter({ hasText: alias.mail }).first().waitFor();
  assert.deepEqual([(await named("users")).length, (await named("aliases")).length], [0, 1]);
  await button("Save").click();
  await takeOver.getByRole("button", { name: "Take over" }).click();
  await expect(page.getByRole("dialog")).toHaveCount(0);
  const [user] = await named("users");
  defer(() => api("DELETE", `/users/${user.id}?remove_mailbox=true`));
  assert.deepEqual(await named("aliases"), []);

  await openUser(user, "account");
  await page.getByRole("combobox", { name: "Domain", exact: true }).click();
  await page.getByRole("option", { name: host }).click();
  await save();
  assert.equal((await api("GET", `/users/${user.id}`)).mail, `${name}@${host}`);
  await deliver(alias.mail);
  await receives(user, 1);

  await page.getByLabel("Primary address").fill(`sales@${former}`);
  await save();
  await go(page, "Domains");
  await button(host).click();
  await page.getByRole("dialog").getByLabel("Domain aliases").fill("");
  await button("Save").click();
  const inUse = page.getByRole("dialog", { name: "Remove a name that is in use?" });
  await expect(inUse).toContainText(former);
  await inUse.getByRole("button", { name: "Remove anyway" }).click();
  await expect(page.getByRole("dialog")).toHaveCount(0);
  assert.equal((await api("GET", `/users/${user.id}`)).mail, `sales@${host}`);
});

scenario("an administrator sets forwarding and out of office, and the user's rules stay", async () => {
  ({ page } = await signedIn(browser));
  const [user, colleague] = [await addUser("emil"), await addUser("fay")];
  const rulesPath = `/users/${user.id}/rules`;
  await openUser(user, "forwarding");
  await page.getByLabel("Forward all mail to").fill(colleague.mail);
  await page.getByRole("switch", { name: "Send automatic replies" }).click();
  await page.getByLabel("Reply text").fill("Back on Monday.");
  await api("PUT", rulesPath, { rules: [{ name: "Added meanwhile", actions: [{ do: "flag" }] }] });
  await save();
  await assertAccessible(page);
  await shot(page, "user-forwarding");
  const { away, rules } = (await api("GET", rulesPath)).rules;
  assert.deepEqual([away.enabled, away.text, rules.map((rule) => rule.name)], [true, "Back on Monday.", ["Added meanwhile"]]);
  // The reply is turned off, because it would be addressed to an external domain.
  await page.getByRole("switch", { name: "Send automatic replies" }).click();
  await save();
  await deliver(user.mail);
  await Promise.all([receives(user, 1), receives(colleague, 1)]);

  const forwarding = async () => (await api("GET", `/users/${user.id}`)).forwarding;
  await page.getByLabel("Keep a copy in the mailbox").uncheck();
  await save();
  await expect.poll(forwarding).toEqual({ to: [colleague.mail], copy: false });
  await page.getByLabel("Forward all mail to").fill("");
  await save();
  await expect.poll(forwarding).toBeNull();
});

/** Activates a forwarding script and schedules a message as the user, who then has it and the notice of the forward. */
async function forwardAndSchedule(user) {
  const client = await httpClient(browser);
  await client.post(`${URL}/api/v1/session`, { headers: HEADERS, data: { name: user.mail, password: PASSWORD } });
  const session = await (await client.get(`${URL}/jmap/session`)).json();
  const accountId = session.primaryAccounts["urn:ietf:params:jmap:mail"];
  const post = async (path, data) => (await client.post(`${URL}${path}`, { headers: HEADERS, data })).json();
  const call = async (method, parameters) => {
    const methodCalls = [[method, { accountId, ...parameters }, "0"]];
    return (await post("/jmap/api", { using: Object.keys(session.capabilities), methodCalls })).methodResponses[0][1];
  };
  const uploadPath = session.uploadUrl.replace(/^.*(?=\/jmap\/)/, "").replace("{accountId}", accountId);
  const { blobId } = await post(uploadPath, 'redirect "private@remote.example";');
  await call("SieveScript/set", { create: { script: { name: "Custom", blobId } }, onSuccessActivateScript: "#script" });
  const sent = (await call("Mailbox/get")).list.find((folder) => folder.role === "sent");
  const email = { mailboxIds: { [sent.id]: true }, from: [{ email: user.mail }], subject: "Lottery" };
  const emailId = (await call("Email/set", { create: { email } })).created.email.id;
  const identityId = (await call("Identity/get")).list[0].id;
  const envelope = { mailFrom: { email: user.mail, parameters: { HOLDFOR: "3600" } }, rcptTo: [{ email: user.mail }] };
  await call("EmailSubmission/set", { create: { submission: { emailId, identityId, envelope } } });
}

scenario("an administrator stops a user's forwarding script and scheduled message", async () => {
  ({ page } = await signedIn(browser));
  const user = await addUser("mona", { password: PASSWORD });
  await forwardAndSchedule(user);
  await openUser(user, "forwarding");
  await openTab("Sign-in");
  await expect(page.getByText("forward mail to private@remote.example")).toBeVisible();
  await openTab("Forwarding and out of office");
  await button("Deactivate script").click();
  await expect(button("Deactivate script")).toBeHidden();
  await deliver(user.mail);
  await receives(user, 3);

  await page.goto(`${URL}/admin/queue`);
  await page.getByRole("checkbox", { name: "Select Lottery" }).check();
  await assertAccessible(page);
  await button("Cancel delivery").click();
  await page.getByRole("dialog").getByRole("button", { name: "Cancel delivery" }).click();
  await expect.poll(async () => (await api("GET", `/queue/scheduled?text=${user.name}`)).total).toBe(0);
});

scenario("a user deactivates their own custom script", async () => {
  const user = await addUser("nils", { password: PASSWORD });
  await forwardAndSchedule(user);
  ({ page } = await openConsole(browser, { name: user.name, path: "/sorting", title: "Mail rules" }));
  await button("Deactivate script").click();
  await expect(button("Deactivate script")).toBeHidden();
  await deliver(user.mail);
  await receives(user, 3);
});

scenario("an administrator's save keeps the user's forwarding rule and a rule that the user has just added", async () => {
  ({ page } = await signedIn(browser));
  const [user, colleague] = [await addUser("kai"), await addUser("lea")];
  const rulesPath = `/users/${user.id}/rules`;
  const names = async () => (await api("GET", rulesPath)).rules.rules.map((rule) => rule.name);
  const forwarding = { name: "To Lea", go_on: true, actions: [{ do: "forward", with: colleague.mail }] };
  const flag = (name) => ({ name, actions: [{ do: "flag" }] });
  const removeRule = async () => {
    const question = page.getByRole("dialog", { name: "Remove", exact: true });
    await button("Remove").click();
    await question.getByRole("button", { name: "Remove" }).click();
    await question.waitFor({ state: "hidden" });
  };
  await api("PUT", rulesPath, { rules: [forwarding, flag("Old"), flag("Obsolete")] });
  await openUser(user, "forwarding");
  await button("Obsolete").click();
  await removeRule();
  await page.getByRole("dialog").waitFor({ state: "hidden" });
  await expect.poll(names).toEqual(["To Lea", "Old"]);

  await button("Old").click();
  await api("PUT", rulesPath, { rules: [forwarding, flag("Old"), flag("New")] });
  await removeRule();
  await page.getByText("The rules have been changed since this page was loaded.").waitFor();
  await expect.poll(names).toEqual(["To Lea", "Old", "New"]);
  await button("Cancel").click();
});

scenario("input on any tab survives a change of tabs, and leaving the page asks first", async () => {
  ({ page } = await signedIn(browser));
  const user = await addUser("gil");
  const groups = page.getByRole("link", { name: "Groups", exact: true });
  await openUser(user, "sign-in");
  await page.getByLabel("Password", { exact: true }).fill("not saved yet 12");
  await openTab("Account");
  await page.getByText("Unsaved changes").waitFor();
  const asked = page.waitForEvent("dialog").then((question) => question.dismiss());
  await groups.click();
  await asked;
  await openTab("Sign-in");
  await expect(page.getByLabel("Password", { exact: true })).toHaveValue("not saved yet 12");
  await button("Discard").click();
  await page.getByText("Unsaved changes").waitFor({ state: "hidden" });
  await groups.click();
  await page.getByRole("heading", { name: "Groups", level: 1 }).waitFor();
  assert.equal((await api("GET", `/users/${user.id}`)).has_password, false);
});

scenario("the list is sorted by mailbox size and by quota usage, and Back returns to it", async () => {
  ({ page } = await openConsole(browser));
  const [large, full] = [await addUser("size-large", { quota_bytes: 10_000_000 }), await addUser("size-full", { quota_bytes: 100_000 })];
  await deliver(large.mail, 2000);
  await deliver(full.mail, 920);
  await Promise.all([receives(large, 1), receives(full, 1)]);
  await go(page, "Users");
  await search("size-");
  const firstRow = page.locator("tbody tr").first();
  for (const [column, first] of [["Mailbox size", large], ["Quota", full]]) {
    await button(column).click();
    await button(column).click();
    await page.locator('[aria-busy="false"] tbody tr').first().getByText(first.mail).waitFor();
  }
  await expect(firstRow.getByRole("progressbar")).toHaveAttribute("aria-valuenow", /^9\d$/);
  await assertAccessible(page);
  await shot(page, "users-usage");
  await button(full.name).click();
  await openTab("Rights and limits");
  await page.getByLabel("Mailbox quota (MB)").fill("1");
  await save();
  await page.getByText(/^\d% of 1\.0 MB$/).waitFor();
  await page.goBack();
  await page.getByRole("columnheader", { name: "Quota" }).and(page.locator('[aria-sort="descending"]')).waitFor();
  await expect(page.getByPlaceholder("Search name")).toHaveValue("size-");
});

scenario("the address of a deleted user can stay as an alias of the recipient", async () => {
  ({ page } = await signedIn(browser));
  const [leaver, manager] = [await addUser("hana"), await addUser("ivo")];
  await deliver(leaver.mail);
  await receives(leaver, 1);
  await openUser(leaver, "account");
  await button("Delete user").click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Delete the mailbox and all its messages").check();
  await expect(dialog).toContainText("1 item will be permanently deleted.");
  await dialog.getByLabel("Transfer the mailbox to another user").check();
  await dialog.getByLabel("Transfer to").fill(manager.name);
  await page.getByRole("option", { name: manager.name }).click();
  await dialog.getByLabel("Keep the address as an alias of the recipient").check();
  await assertAccessible(page);
  await shot(page, "user-delete");
  await dialog.getByRole("button", { name: "Delete user" }).click();
  await page.getByRole("heading", { name: "Users", level: 1 }).waitFor();
  await expect.poll(async () => (await api("GET", `/users?search=${leaver.name}`)).total, "the account is deleted").toBe(0);
  await deliver(leaver.mail);
  await receives(manager, 2);
  await page.goto(`${URL}/admin/users/${leaver.id}`);
  await page.getByText("This user does not exist").waitFor();
});

scenario("selected users are deleted together, and their mailboxes are retained", async () => {
  ({ page } = await signedIn(browser));
  for (const name of ["temp-a", "temp-b"]) await addUser(name);
  await page.goto(`${URL}/admin/users`);
  await search("temp-");
  await page.getByText("2 entries", { exact: true }).waitFor();
  await page.getByRole("checkbox", { name: "Select all on this page" }).check();
  await button("Delete selected").click();
  await page.getByRole("dialog", { name: "Delete 2 users?" }).waitFor();
  await assertAccessible(page);
  await shot(page, "users-delete");
  await button("Delete users").click();
  await page.getByText("Nothing matches").waitFor();
  await expect.poll(async () => (await api("GET", `/retained-mailboxes?search=${RUN}`)).items.filter((one) => one.name.startsWith("temp-"))).toHaveLength(2);
});

scenario("deleting all users on the last page shows the previous page", async () => {
  ({ page } = await signedIn(browser));
  for (let number = 0; number < 51; number++) await addUser(`paged-${number}`);
  await page.goto(`${URL}/admin/users`);
  await search("paged-");
  await page.getByText("51 entries", { exact: true }).waitFor();
  await button("page 2").click();
  await page.locator('[aria-busy="false"] tbody tr:only-child').getByRole("checkbox").check();
  await button("Delete selected").click();
  await button("Delete user").click();
  await page.getByText("50 entries", { exact: true }).waitFor();
  await page.locator("tbody tr").nth(49).waitFor();
});

async function exportedLines() {
  const [download] = await Promise.all([page.waitForEvent("download"), button("Export this list").click()]);
  return readFileSync(await download.path(), "utf8").trimEnd().split("\r\n");
}

scenario("selection and export cover the matches on all pages, and no other users", async () => {
  ({ page } = await openConsole(browser, { path: "/users", title: "Users" }));
  for (let number = 0; number < 52; number++) await addUser(`match-${number}`);
  await search("match-");
  await page.getByText("52 entries", { exact: true }).waitFor();
  await shot(page, "users-list");
  assert.equal((await exportedLines()).length, 1 + 52);
  await page.getByRole("checkbox", { name: "Select all on this page" }).check();
  await button("Select all 52 matches").click();
  await page.getByText("52 selected").waitFor();
  await button("Edit selected").click();
  await page.getByRole("dialog").getByLabel("Description").fill(`matched ${RUN}`);
  await button("Save").click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  const changed = (await api("GET", "/users?limit=1000")).items.filter((user) => user.description === `matched ${RUN}`);
  assert.deepEqual(changed.map((user) => user.name.split("-")[0]), Array(52).fill("match"));
});

scenario("the export has status, size and last sign-in, and keeps a formula as text", async () => {
  const user = await addUser("report", { display_name: '=SUM(1;"2")', password: PASSWORD, quota_bytes: 1_000_000 });
  await (await httpClient(browser)).post(`${URL}/api/v1/session`, { data: { name: user.name, password: PASSWORD }, headers: HEADERS });
  await deliver(user.mail);
  await receives(user, 1);
  await expect.poll(async () => (await api("GET", `/users/${user.id}`)).last_sign_on).toBeTruthy();
  ({ page } = await openConsole(browser, { path: "/users", title: "Users" }));
  await search(user.name);
  await page.getByText("1 entry", { exact: true }).waitFor();
  const [header, row] = await exportedLines();
  assert.equal(header, "\uFEFFUsername;Full name;Address;Source;Status;Mailbox size (bytes);Quota (bytes);Last sign-in (UTC);Admin role");
  const text = `${user.name};"'=SUM(1;""2"")";${user.mail};Local;enabled;`;
  assert.equal(row.slice(0, text.length), text);
  assert.match(row.slice(text.length), /^[1-9]\d*;1000000;\d{4}-\d\d-\d\d \d\d:\d\d:\d\d;$/);
});

scenario("the menu of a row opens a tab of the user, and deletes the user", async () => {
  const user = await addUser("menu");
  ({ page } = await openConsole(browser, { path: "/users", title: "Users" }));
  await search(user.name);
  await page.getByText("1 entry", { exact: true }).waitFor();
  const choose = async (name) => {
    await button(`More actions for ${user.name}`).click();
    await page.getByRole("menuitem", { name }).click();
  };
  const tabs = { "Reset password or disable": "Sign-in", "Forwarding and out of office": "Forwarding and out of office", "Rights and limits": "Rights and limits", "Sharing": "Sharing" };
  for (const [item, tab] of Object.entries(tabs)) {
    await choose(item);
    await page.getByRole("tab", { name: tab, exact: true, selected: true }).waitFor();
    await page.goBack();
    await expect(page.getByPlaceholder("Search name")).toHaveValue(user.name);
  }
  await choose("Delete user");
  await page.getByRole("dialog").getByRole("button", { name: "Delete user" }).click();
  await page.getByText("Nothing matches").waitFor();
  assert.equal((await api("GET", `/users?search=${user.name}`)).total, 0);
});

scenario("every tab is accessible, fits a phone and has Save in sight", async () => {
  ({ page } = await signedIn(browser));
  const user = await addUser("jo", { password: PASSWORD, quota_bytes: 1 << 30 });
  const other = await httpClient(browser);
  await other.post(`${URL}/api/v1/session`, { data: { name: user.name, password: PASSWORD }, headers: HEADERS });
  await openUser(user, "sessions");
  await page.getByRole("tabpanel").getByRole("row").nth(1).waitFor();
  const names = await page.getByRole("tablist", { name: "User settings" }).getByRole("tab").allInnerTexts();
  const show = async (name) => {
    await openTab(name);
    await page.getByRole("tabpanel", { name, exact: true }).waitFor();
    await loaded(page);
  };
  for (const name of names) {
    await show(name);
    await assertAccessible(page);
    await shot(page, `user-tab-${name}`);
  }
  // The page is loaded again, because the layout animates a change of the window's size.
  await page.setViewportSize(PHONE);
  await openUser(user, "account");
  await shot(page, "user-phone");
  for (const name of names) {
    await show(name);
    await assertFits(page);
    await expect(button("Save"), `Save on the tab ${name}`).toBeInViewport({ ratio: 1 });
  }
});
