// The administration, against a running node. Makes and removes its own accounts.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertFits, DESK, finish, go, httpClient, launch, loaded, need, open, PHONE, shot, signOn } from "./browser.js";
import { api, openConsole, resetAfterwards } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const NAME = process.env.POSTHOUSE_ADMIN ?? "admin";
const PASSWORD = need("POSTHOUSE_PASSWORD");
const RUN = Date.now().toString(36);
/** A PNG of 8 by 8 points. */
const PICTURE = Buffer.from(
  "iVBORw0KGgoAAAANSUhEUgAAAAgAAAAICAIAAABLbSncAAAAEUlEQVR42mNQaDiAFTEMLQkAOsZYAf+tz8gAAAAASUVORK5CYII=", "base64");

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

async function search(page, text) {
  await page.getByPlaceholder("Search name").fill(text);
}

/** Makes the page refetch its data, as it does when the user returns to the browser tab later, and waits for the response for `path`. */
async function refetch(page, path) {
  await page.clock.setFixedTime((await page.evaluate(() => Date.now())) + 60_000);
  const response = page.waitForResponse(`${URL}/api/v1${path}`);
  await page.evaluate(() => dispatchEvent(new Event("visibilitychange")));
  await (await response).finished();
}

async function removeOpened(page, label) {
  await page.getByRole("dialog").getByRole("button", { name: label, exact: true }).click();
  await page.getByRole("dialog", { name: new RegExp(`^${label} .*\\?$`) }).getByRole("button", { name: label, exact: true }).click();
}

scenario("a wrong password is refused in plain words, and the right one opens the start page", async () => {
  const tab = await open(browser, URL);
  await signOn(tab.page, URL, NAME, "wrong password");
  const alert = tab.page.getByRole("alert");
  await alert.waitFor();
  await expect(alert).toHaveText(/authentication failed/i, { useInnerText: true });
  await shot(tab.page, "sign-on-refused");
  await tab.page.getByLabel("Password", { exact: true }).fill(PASSWORD);
  await tab.page.getByRole("button", { name: "Sign in", exact: true }).click();
  await tab.page.getByRole("heading", { name: "This node" }).waitFor();
  await shot(tab.page, "start");
  const cookies = await tab.context.cookies();
  assert.deepEqual(
    cookies.map(({ name, httpOnly, secure, sameSite }) => ({ name, httpOnly, secure, sameSite })),
    [{ name: "__Host-posthouse", httpOnly: true, secure: true, sameSite: "Strict" }],
  );
});

scenario("sign-on works with the keyboard alone", async () => {
  const tab = await open(browser, URL);
  await tab.page.goto(`${URL}/`);
  await tab.page.getByLabel("Name or address").waitFor();
  await tab.page.keyboard.type(NAME);
  await tab.page.keyboard.press("Tab");
  await tab.page.keyboard.type(PASSWORD);
  await tab.page.keyboard.press("Enter");
  await tab.page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
});

scenario("whoever is not signed on gets the sign-on page, and after signing off too", async () => {
  const tab = await open(browser, URL);
  await tab.page.goto(`${URL}/users`);
  await tab.page.getByRole("heading", { name: "Sign in" }).waitFor();
  await signOn(tab.page, URL, NAME, PASSWORD);
  await tab.page.getByRole("button", { name: "Your account" }).click();
  await tab.page.getByRole("menuitem", { name: "Sign out" }).click();
  await tab.page.getByRole("heading", { name: "Sign in" }).waitFor();
  await tab.page.goto(`${URL}/users`);
  await tab.page.getByRole("heading", { name: "Sign in" }).waitFor();
});

scenario("a session that ends on the server leads back to the sign-on page", async () => {
  const tab = await openConsole(browser);
  await tab.page.getByRole("button", { name: "Mail flow", exact: true }).click();
  const link = tab.page.getByRole("link", { name: "Domains", exact: true });
  await link.waitFor();
  const answer = await tab.context.request.delete(`${URL}/api/v1/session`, {
    headers: { "x-posthouse-request": "1" }, ignoreHTTPSErrors: true,
  });
  assert.equal(answer.status(), 204);
  // A background request may lead to the sign-in page first, and the link is then gone.
  await link.evaluateAll((links) => links[0]?.click());
  await tab.page.getByRole("heading", { name: "Sign in" }).waitFor();
});

scenario("a user can be added, found, changed and removed", async () => {
  const { page } = await openConsole(browser);
  const name = `anna-${RUN}`;
  await go(page, "Users");
  await page.getByRole("row").nth(1).waitFor();
  await shot(page, "users");
  await page.getByRole("button", { name: "Add a user" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Username").fill(name);
  await dialog.getByLabel("Full name").fill("Anna Adler");
  await dialog.getByLabel("Password", { exact: true }).fill("short");
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.getByRole("alert").first().waitFor();
  await expect(dialog).toHaveText(/at least 10 characters/i, { useInnerText: true });
  await shot(page, "user-add-refused");
  await dialog.getByLabel("Password", { exact: true }).fill("a better password 7");
  await dialog.getByRole("tab", { name: "Contact" }).click();
  await dialog.getByLabel("Phone", { exact: true }).fill("+49 30 1234");
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "hidden" });
  await search(page, name);
  await page.getByRole("button", { name: "Anna Adler", exact: true }).waitFor();
  const idle = page.getByRole("checkbox", { name: "No sign-in for 90 days" });
  await idle.check();
  await page.getByText("Nothing matches").waitFor();
  await idle.uncheck();
  await page.getByRole("button", { name: "Anna Adler", exact: true }).click();
  const form = page.getByRole("main");
  await form.getByLabel("Full name").fill("Anna Berger");
  await shot(page, "user-edit");
  await form.getByRole("button", { name: "Save" }).click();
  await form.getByText("All changes have been saved.").waitFor();
  await page.goBack();
  await page.getByRole("button", { name: "Anna Berger", exact: true }).click();
  await form.getByRole("tab", { name: "Contact" }).click();
  await form.locator("input[type=file]").setInputFiles({ name: "anna.png", mimeType: "image/png", buffer: PICTURE });
  await form.getByRole("button", { name: "Remove the photo" }).waitFor({ state: "attached" });
  await form.getByRole("tab", { name: "Contact" }).click();
  await page.waitForFunction(() => document.querySelector("[role=tabpanel] img")?.naturalWidth === 8);
  await shot(page, "user-photo");
  await form.getByRole("button", { name: "Remove the photo" }).click();
  await page.getByRole("dialog", { name: "Remove the photo", exact: true }).getByRole("button", { name: "Remove the photo" }).click();
  await form.getByRole("button", { name: "Choose a photo" }).waitFor({ state: "attached" });
  await form.getByRole("tab", { name: "Sign-in" }).click();
  await form.getByRole("switch", { name: "Account enabled" }).click();
  await form.getByRole("button", { name: "Save" }).click();
  await form.getByText("All changes have been saved.").waitFor();
  await page.reload();
  await form.getByText("Reason for disabling").waitFor();
  await form.getByRole("button", { name: "Delete user" }).click();
  await dialog.getByRole("button", { name: "Delete user" }).click();
  await search(page, name);
  await page.getByText("Nothing matches").waitFor();
});

scenario("Save and Enter store every tab of the user page, and a refusal keeps the input", async () => {
  const { page } = await openConsole(browser);
  const [name, oldPassword, newPassword] = [`gerd-${RUN}`, "the old password 1", "the new password 2"];
  const path = `/users/${(await api("POST", "/users", { name, password: oldPassword })).id}`;
  const form = page.getByRole("main");
  const openTab = (title) => form.getByRole("tab", { name: title }).click();
  const password = form.getByLabel("Password", { exact: true });
  await go(page, "Users");
  await search(page, name);
  await page.getByRole("button", { name, exact: true }).click();
  await openTab("Sign-in");
  await password.fill(newPassword);
  await password.press("Enter");
  await form.getByText("All changes have been saved.").waitFor();
  const other = await httpClient(browser);
  const signIn = async (password) => (await other.post(`${URL}/api/v1/session`, { data: { name, password }, headers: { "x-posthouse-request": "1" } })).status();
  assert.deepEqual([await signIn(newPassword), await signIn(oldPassword)], [200, 401]);

  await openTab("Account");
  await form.getByLabel("Description").fill("has left");
  await openTab("Sign-in");
  await password.fill("short");
  await form.getByRole("combobox", { name: "Mail after offboarding" }).click();
  await page.getByRole("option", { name: "Forward", exact: true }).click();
  await form.getByLabel("Forward to").fill(NAME);
  await form.getByRole("switch", { name: "Account enabled" }).click();
  // Closing a dialog leaves the input of the page alone.
  await form.getByRole("button", { name: "Add an app password" }).click();
  await page.getByLabel("Device or app").press("Escape");
  await page.getByLabel("Device or app").waitFor({ state: "detached" });
  await openTab("Sharing");
  await form.getByLabel("New delegate").fill(NAME);
  await openTab("Retention");
  await form.getByLabel("Trash", { exact: true }).fill("14");
  // A photo is stored immediately and changes the version of the user.
  await openTab("Contact");
  await form.locator("input[type=file]").setInputFiles({ name: "gerd.png", mimeType: "image/png", buffer: PICTURE });
  await form.getByRole("button", { name: "Remove the photo" }).waitFor();
  await form.getByRole("button", { name: "Save", exact: true }).click();
  await form.getByRole("alert").getByText(/at least 10 characters/i).waitFor();
  await openTab("Sign-in");
  await expect(password).toHaveValue("short");
  await shot(page, "user-sign-on-refused");
  await password.fill("a third password 3");
  await password.press("Enter");
  await page.getByRole("button", { name: "Save policy" }).click();
  await form.getByText("All changes have been saved.").waitFor();
  const [user, leaver, folders, keeping] = await Promise.all(["", "/leaver-mail", "/folders", "/retention"].map((part) => api("GET", path + part)));
  assert.deepEqual([user.description, user.enabled, leaver.mail, folders.deputies.length, keeping.set.trash], ["has left", false, "forward", 1, 14]);

  // A concurrent change is not overwritten.
  await openTab("Account");
  await form.getByLabel("Description").fill("mine");
  await api("PATCH", path, { quota_items: 5 });
  await form.getByRole("button", { name: "Save", exact: true }).click();
  await form.getByRole("alert").waitFor();
  await expect(form.getByLabel("Description")).toHaveValue("mine");
  assert.equal((await api("GET", path)).quota_items, 5);
  await api("DELETE", `${path}?remove_mailbox=true`);
});

scenario("Save stores the lists and the script of a domain, and shows why an entry is refused", async () => {
  const { page } = await openConsole(browser);
  const name = `branch-${RUN}.test`;
  const path = `/domains/${(await api("POST", "/domains", { name })).id}`;
  defer(() => api("DELETE", path));
  const dialog = page.getByRole("dialog");
  await go(page, "Domains");
  await page.getByRole("button", { name }).click();
  await dialog.getByLabel("Description").fill("branch office");
  await dialog.getByLabel("Blocked senders").fill("not a domain");
  await dialog.getByLabel("Sieve script for this domain").fill("keep;");
  await dialog.getByLabel("Description").press("Enter");
  await dialog.getByRole("alert").getByText("not a domain").waitFor();
  await shot(page, "domain-refused");
  await dialog.getByLabel("Blocked senders").fill("spam.example");
  await dialog.getByRole("button", { name: "Save", exact: true }).click();
  await dialog.waitFor({ state: "hidden" });
  const [domains, senders, script] = await Promise.all(["/domains", `${path}/senders`, `${path}/script`].map((one) => api("GET", one)));
  assert.deepEqual([domains.find((one) => one.name === name).description, senders.block, script.text], ["branch office", ["spam.example"], "keep;"]);
});

scenario("a name that was typed but not selected prevents saving, and a refetch keeps the input", async () => {
  const { page } = await openConsole(browser);
  const name = `crew-${RUN}`;
  const path = `/groups/${(await api("POST", "/groups", { name })).id}`;
  const dialog = page.getByRole("dialog");
  const save = dialog.getByRole("button", { name: "Save", exact: true });
  await go(page, "Groups");
  await page.getByRole("button", { name, exact: true }).click();
  await dialog.getByLabel("Add a member").fill(NAME);
  await dialog.getByLabel("Add a member").press("Enter");
  await dialog.getByRole("alert").getByText("no entry was selected").waitFor();
  await page.getByRole("option").first().click();
  await api("PUT", path, { name, description: "changed elsewhere" });
  await refetch(page, path);
  await save.click();
  await dialog.getByRole("alert").filter({ hasNotText: "no entry was selected" }).waitFor();
  await expect(dialog.getByRole("list", { name: "Members" }).getByRole("button")).toHaveCount(1);
  await dialog.getByRole("button", { name: "Cancel" }).click();

  // Without its group, this rule would apply to everybody.
  await go(page, "Access rules");
  await page.getByRole("button", { name: "Add a rule" }).click();
  await dialog.getByLabel("Applies to group").fill(name);
  await save.click();
  await dialog.getByRole("alert").getByText(`contains “${name}”`).waitFor();
  await api("DELETE", path);
});

scenario("several users are changed at once, and who could not be is named", async () => {
  const { page } = await openConsole(browser);
  const word = `many${RUN}`;
  const users = [];
  for (const name of ["dora", "emil", "fritz"]) {
    users.push(await api("POST", "/users", { name: `${word}-${name}`, quota_items: 77, person: { title: "Nurse", department: "Day" } }));
  }
  const group = await api("POST", "/groups", { name: `${word}-group`, members: [users[0].id] });

  await go(page, "Users");
  await search(page, word);
  await page.getByText("3 entries").waitFor();
  await page.getByRole("checkbox", { name: "Select all on this page" }).check();
  await page.getByRole("checkbox", { name: `Select ${word}-fritz` }).uncheck();
  await page.getByText("2 selected").waitFor();
  await shot(page, "users-chosen");
  await page.getByRole("button", { name: "Edit selected" }).click();
  const dialog = page.getByRole("dialog", { name: "Edit 2 users" });
  await dialog.getByLabel("Department").fill("Night");
  await dialog.getByLabel("Mailbox quota (MB)").fill("300");
  await dialog.getByRole("combobox", { name: "Account status" }).click();
  await page.getByRole("option", { name: "Disabled", exact: true }).click();
  await dialog.getByLabel("Reason for disabling").fill("on leave");
  await dialog.getByLabel("Add to a group").fill(word);
  await page.getByRole("option").first().click();
  await shot(page, "users-several");
  await dialog.getByRole("button", { name: "Save" }).click();
  await page.getByText("2 selected").waitFor({ state: "hidden" });
  const now = await Promise.all(users.map((user) => api("GET", `/users/${user.id}`)));
  assert.deepEqual(
    now.map((user) => [user.person.title, user.person.department, user.quota_bytes, user.quota_items, user.disabled_because]),
    [["Nurse", "Night", 314572800, 77, "on leave"], ["Nurse", "Night", 314572800, 77, "on leave"], ["Nurse", "Day", users[2].quota_bytes, 77, ""]],
  );
  const members = (await api("GET", `/groups/${group.id}`)).members.map((member) => member.id);
  assert.deepEqual(members.sort(), [users[0].id, users[1].id].sort());

  // the last administrator stays one, and the others are changed all the same
  await page.getByRole("checkbox", { name: `Select ${word}-fritz` }).check();
  await search(page, NAME);
  await page.getByRole("row").filter({ hasText: `${NAME.split("@")[0]}@` }).waitFor();
  await page.getByRole("checkbox", { name: "Select all on this page" }).check();
  await page.getByRole("button", { name: "Edit selected" }).click();
  const other = page.getByRole("dialog", { name: /^Edit \d+ users?$/ });
  await other.getByRole("combobox", { name: "Admin role" }).click();
  await page.getByRole("option", { name: "None", exact: true }).click();
  await other.getByLabel("Description").fill("changed with others");
  await other.getByRole("button", { name: "Save" }).click();
  await other.getByText("1 user was not changed; all others were").waitFor();
  await other.getByText(/last full administrator/i).waitFor();
  await shot(page, "users-several-left");
  await other.getByRole("button", { name: "Cancel" }).click();
  assert.equal((await api("GET", `/users/${users[2].id}`)).description, "changed with others");
  for (const user of users) await api("DELETE", `/users/${user.id}?remove_mailbox=true`);
  await api("DELETE", `/groups/${group.id}`);
});

scenario("a group and an alias can be added, changed and removed, and an address be checked", async () => {
  const { page } = await openConsole(browser);
  const [group, alias] = [`team-${RUN}`, `info-${RUN}*`];
  const dialog = page.getByRole("dialog");
  await go(page, "Groups");
  await page.getByRole("button", { name: "Add a group" }).click();
  await dialog.getByRole("textbox", { name: "Name", exact: true }).fill(group);
  await dialog.getByLabel("Add a member").fill(NAME);
  await page.getByRole("option").first().click();
  await dialog.getByRole("list", { name: "Members" }).getByText(NAME).first().waitFor();
  await shot(page, "group-add");
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "hidden" });
  await search(page, group);
  await page.getByRole("button", { name: group, exact: true }).waitFor();
  await shot(page, "groups");

  await go(page, "Aliases");
  await page.getByRole("button", { name: "Add an alias" }).click();
  await dialog.getByRole("textbox", { name: "Alias", exact: true }).fill(alias);
  await dialog.getByLabel("Delivers to").fill(group);
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "hidden" });
  await search(page, `info-${RUN}`);
  const row = page.getByRole("button", { name: `info-${RUN}` });
  await row.click();
  await dialog.getByLabel("Description").fill("made by a test");
  await dialog.getByRole("button", { name: "Save" }).click();
  await page.getByText("made by a test").waitFor();
  await shot(page, "aliases");
  const address = (await row.innerText()).replace("*", "rmation");

  await go(page, "Address lookup");
  await page.getByRole("textbox", { name: "Address" }).fill(address);
  await page.getByRole("button", { name: "Look up" }).click();
  await page.getByText("Mail for this address is accepted.").waitFor();
  await shot(page, "check");
  await page.getByRole("textbox", { name: "Address" }).fill(`nobody-${address}`);
  await page.getByRole("button", { name: "Look up" }).click();
  await page.getByText("This address does not exist").waitFor();

  await go(page, "Aliases");
  await search(page, `info-${RUN}`);
  await row.click();
  await removeOpened(page, "Delete alias");
  await page.getByText("Nothing matches").waitFor();
  await go(page, "Groups");
  await search(page, group);
  await page.getByRole("button", { name: group, exact: true }).click();
  await removeOpened(page, "Delete group");
  await page.getByText("Nothing matches").waitFor();
});

scenario("every page of the administration shows itself, on a desk and on a phone", async () => {
  const pages = [
    ["Users", "/users"], ["Groups", "/groups"], ["Aliases", "/aliases"], ["Contacts", "/contacts"],
    ["Rooms and equipment", "/resources"], ["Address lookup", "/check"], ["Domains", "/domains"], ["Queue", "/queue"], ["Directories", "/sources"],
    ["Active Directory join", "/membership"], ["Kerberos", "/kerberos"], ["Failed sign-ins", "/failures"], ["All settings", "/settings"], ["Global address list", "/address-book"],
    ["Passwords", "/passwords"], ["Audit log", "/audit"],
    ["Shared mailboxes", "/shared-mailboxes"], ["Public folders", "/public-folders"], ["Your account", "/account"],
  ];
  for (const [size, viewport] of [["desk", DESK], ["phone", PHONE]]) {
    const tab = await openConsole(browser, { viewport });
    await shot(tab.page, `${size}-start`);
    await assertFits(tab.page);
    for (const [title, path] of pages) {
      await tab.page.goto(`${URL}${path}`);
      await tab.page.getByRole("heading", { name: title, level: 1 }).waitFor();
      await loaded(tab.page);
      await expect(tab.page).toHaveTitle(new RegExp(`^${title}`));
      await assertFits(tab.page);
      await shot(tab.page, `${size}${path.replace("/", "-")}`);
    }
    if (size === "phone") {
      await tab.page.getByRole("button", { name: "Menu" }).click();
      await expect(tab.page.getByRole("button", { name: "System", exact: true })).toBeInViewport({ ratio: 1 });
      await shot(tab.page, "phone-menu");
      await tab.page.getByRole("button", { name: "Accounts", exact: true }).click();
      await tab.page.getByRole("link", { name: "Users", exact: true }).click();
      await tab.page.getByRole("button", { name: "Add a user" }).click();
      await tab.page.getByRole("dialog").getByLabel("Username").waitFor();
      await shot(tab.page, "phone-user-add");
    }
    await tab.page.goto(`${URL}/source`);
    await tab.page.getByText("GNU Affero General Public License").waitFor();
    await tab.page.getByText(`Security reports: ${process.env.POSTHOUSE_SECURITY_CONTACT || "not set by the publisher"}`).waitFor();
    await finish(tab);
  }
});

scenario("a setting can be changed and goes back to its default", async () => {
  const { page } = await openConsole(browser);
  await go(page, "All settings");
  const form = page.getByRole("form", { name: "Settings" });
  const group = form.getByRole("region", { name: "Search limits" });
  const field = group.getByRole("textbox", { name: "Search timeout" });
  const save = async () => {
    await form.getByRole("button", { name: "Save" }).click();
    await form.getByText("Saved", { exact: true }).waitFor();
    await page.reload();
  };
  resetAfterwards("ldap.time_limit_seconds");
  await field.fill("44");
  await save();
  await expect(field).toHaveValue("44");
  await group.getByRole("button", { name: "Reset to default" }).click();
  await save();
  await expect(field).toHaveValue("30");
  await expect(group.getByRole("button", { name: "Reset to default" })).toHaveCount(0);
  await go(page, "Audit log");
  await page.getByText(/ldap.time_limit_seconds/).first().waitFor();
  await page.getByRole("searchbox").fill("LDAP.TIME");
  await page.waitForFunction(() => {
    const rows = [...document.querySelectorAll("tbody tr")];
    return rows.length > 0 && rows.every((row) => row.textContent.includes("ldap.time_limit_seconds"));
  });
  await shot(page, "audit-search");
  await page.getByRole("row").filter({ hasText: "44 → 30" }).first().getByRole("button", { name: "Restore previous value" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Restore value" }).click();
  await expect(page.locator("tbody tr").first()).toContainText("30 → 44");
  await page.getByRole("searchbox").fill("nobody did this");
  await page.getByText("Nothing matches").waitFor();
});

scenario("the lock-out of an address is ended, and a name that nobody has is refused", async () => {
  const { page } = await openConsole(browser);
  const dialog = page.getByRole("dialog");
  await go(page, "Failed sign-ins");
  await page.getByRole("button", { name: "Clear a lockout" }).click();
  await dialog.getByRole("textbox", { name: "User or IP address" }).fill("nobody-here");
  await dialog.getByRole("button", { name: "Unlock" }).click();
  await dialog.getByRole("alert").waitFor();
  await dialog.getByRole("textbox", { name: "User or IP address" }).fill("192.0.2.7");
  await dialog.getByRole("button", { name: "Unlock" }).click();
  await dialog.getByText("192.0.2.7 is not locked out").waitFor();
  await shot(page, "unlock");
});

scenario("another origin can neither frame the pages nor send a form to the API", async () => {
  const tab = await open(browser, URL);
  const answer = await tab.page.goto(`${URL}/`);
  const policy = (await answer.allHeaders())["content-security-policy"];
  assert.match(policy, /frame-ancestors 'none'/);
  assert.doesNotMatch(policy, /unsafe/);
  const status = await tab.context.request.post(`${URL}/api/v1/session`, {
    data: "name=x&password=y",
    headers: { "content-type": "text/plain", origin: "https://evil.example" },
    ignoreHTTPSErrors: true,
  });
  assert.equal(status.status(), 403);
});

scenario("whoever has fewer rights sees fewer pages, and no rights only the own account", async () => {
  const tab = await openConsole(browser);
  const made = [];
  for (const rights of ["own_domain", "none"]) {
    const name = `${rights.replace("_", "-")}-${RUN}`;
    const answer = await tab.context.request.post(`${URL}/api/v1/users`, {
      data: { name, rights, password: "a test password 5" }, headers: { "x-posthouse-request": "1" }, ignoreHTTPSErrors: true,
    });
    assert.equal(answer.status(), 201);
    made.push((await answer.json()).id);
    const other = await open(browser, URL);
    await signOn(other.page, URL, name, "a test password 5");
    await other.page.getByText("You are signed in as").waitFor();
    const areas = other.page.getByRole("navigation").getByRole("listitem");
    const expected = rights === "none" ? ["Dashboard", "Open webmail"] : ["Dashboard", "Accounts", "Mail flow", "Webmail", "Authentication", "System", "Open webmail"];
    await expect(areas).toHaveText(expected);
    if (rights !== "none") {
      await go(other.page, "Domains");
      const pages = areas.filter({ hasText: "Mail flow" }).getByRole("link");
      await expect(pages).toHaveText(["Quarantine", "Address lookup", "Forwarding", "Domains", "DNS records", "Disclaimers", "Retention"]);
    }
    await shot(other.page, `rights-${rights}`);
    await other.page.goto(`${URL}/settings`);
    await other.page.getByRole("alert").waitFor();
    await expect(other.page.getByRole("alert")).toHaveText(/do not have permission/, { useInnerText: true });
    await finish(other);
  }
  for (const id of made) {
    await tab.context.request.delete(`${URL}/api/v1/users/${id}?remove_mailbox=true`, {
      headers: { "x-posthouse-request": "1" }, ignoreHTTPSErrors: true,
    });
  }
});
