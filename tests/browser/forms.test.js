// The forms of the admin console: settings, addresses of groups and rooms, aliases and the order of mail flow rules.
import assert from "node:assert/strict";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, go, launch, loaded, need, PHONE, shot } from "./browser.js";
import { api, openConsole, overrideSetting, resetAfterwards, signedIn } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");

let browser;
/** The page of the running scenario. */
let page;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const dialog = () => page.getByRole("dialog");
const stored = async (name) => (await api("GET", "/settings")).find((one) => one.name === name).value;
const focused = (locator) => locator.and(page.locator(":focus")).waitFor();

/** Starts an SMTP transaction and returns the first reply that rejects it, or else the last reply. */
async function smtp(from, to, ...rest) {
  const [host, port] = need("POSTHOUSE_SMTP").split(":");
  const socket = connect(Number(port), host);
  const commands = ["HELO remote.example", `MAIL FROM:<${from}>`, `RCPT TO:<${to}>`, ...rest];
  try {
    for await (const reply of createInterface({ input: socket })) {
      if (commands.length === 0 || !/^[23]/.test(reply)) return reply;
      socket.write(`${commands.shift()}\r\n`);
    }
    return assert.fail("the server closed the connection");
  } finally {
    socket.destroy();
  }
}

const send = (to, from = "sender@remote.example") => smtp(from, to, "DATA", `From: ${from}\r\nSubject: Offer\r\n\r\nHello.\r\n.`);
/** No message follows, so that the node has nothing to deliver to another host. */
const relay = () => smtp("scanner@example.test", "partner@remote.example");

async function save(form) {
  await form.getByRole("button", { name: "Save", exact: true }).click();
  await form.getByText("Saved", { exact: true }).waitFor();
}

async function saveDialog(button = "Save") {
  await dialog().getByRole("button", { name: button, exact: true }).click();
  await dialog().waitFor({ state: "hidden" });
}

async function assertUsable(name) {
  await assertAccessible(page);
  await shot(page, name);
  await page.setViewportSize(PHONE);
  // The menu slides away, and tables become cards.
  await page.waitForFunction(() => !document.querySelector("main table") && document.querySelector("h1").getBoundingClientRect().left < 20);
  await assertFits(page);
  await shot(page, `${name}-phone`);
  await page.setViewportSize(DESK);
}

scenario("a scanner is allowed to relay: a list is edited in rows, and a wrong entry is marked", async () => {
  resetAfterwards("smtp.relay_networks");
  ({ page } = await signedIn(browser));
  assert.match(await relay(), /^5/);
  // The setting's former page redirects to its present one.
  await page.goto(`${URL}/admin/sending#smtp.relay_networks`);
  await expect(page).toHaveURL(`${URL}/admin/relay#smtp.relay_networks`);
  const form = page.getByRole("form", { name: "Settings" });
  const rows = form.getByRole("textbox", { name: "Relay for trusted networks" });
  await focused(rows);
  await loaded(page);
  await expect.poll(() => rows.evaluate((field) => field.getBoundingClientRect().bottom < innerHeight), "the field is scrolled into view").toBe(true);
  await page.keyboard.type("127.0.0.1\n192.0.2\n\n");
  await form.getByRole("alert").getByText(/^"192.0.2" is not a network such as/).waitFor();
  await expect.poll(() => rows.evaluateAll((all) => all.map((row) => row.ariaInvalid))).toEqual([null, "true", null]);
  await expect.poll(() => stored("smtp.relay_networks")).toEqual("");
  await assertUsable("forms-list");
  await rows.nth(1).fill("192.0.2.0/24");
  await save(form);
  await expect.poll(() => stored("smtp.relay_networks")).toEqual("127.0.0.1, 192.0.2.0/24");
  assert.match(await relay(), /^250/);
  await form.getByRole("button", { name: "Remove 127.0.0.1" }).click();
  await save(form);
  assert.match(await relay(), /^5/);
});

scenario("several settings are discarded, saved and reset together", async () => {
  resetAfterwards("auth.scram", "auth.scram_plus");
  ({ page } = await openConsole(browser));
  await go(page, "Passwords");
  const form = page.getByRole("form", { name: "Settings" });
  const values = async () => [await stored("auth.scram"), await stored("auth.scram_plus")];
  const change = async () => {
    await form.getByRole("combobox", { name: "Offer SCRAM" }).selectOption("Never");
    await form.getByText("Offer SCRAM with channel binding").click();
    await form.getByText("2 unsaved changes").waitFor();
  };
  await change();
  const declined = page.waitForEvent("dialog").then((question) => question.dismiss());
  await page.getByRole("link", { name: "Kerberos", exact: true }).click();
  await declined;
  await form.getByRole("button", { name: "Discard" }).click();
  await expect(form.getByRole("combobox", { name: "Offer SCRAM" })).toHaveValue("auto");
  await expect.poll(values).toEqual(["auto", false]);
  await change();
  await save(form);
  await expect.poll(values).toEqual(["never", true]);
  await assertUsable("forms-passwords");

  await go(page, "All settings");
  await page.getByRole("main").getByRole("searchbox").fill("honeypot");
  await expect(page.locator(".setting")).toHaveCount(1);
  await page.getByLabel("Only settings that differ from the default").check();
  await page.getByRole("main").getByRole("searchbox").fill("scram");
  await expect(page.locator(".setting")).toHaveCount(2);
  await assertUsable("forms-all-settings");
  await form.getByRole("button", { name: "Reset to default" }).last().click();
  await form.getByRole("button", { name: "Reset to default" }).click();
  await form.getByRole("button", { name: "Save" }).click();
  await page.getByText("Nothing matches").waitFor();
  await expect.poll(values).toEqual(["auto", false]);
});

scenario("one Save button stores the settings of several groups", async () => {
  resetAfterwards("filter.junk_score", "filter.spam_subject_tag");
  ({ page } = await openConsole(browser, { path: "/filter", title: "Spam and antivirus" }));
  await page.getByRole("textbox", { name: "Subject tag for spam" }).fill("SPAM");
  await page.getByRole("textbox", { name: "Spam score threshold for Junk" }).fill("7");
  await expect(page.getByText("2 unsaved changes")).toBeInViewport();
  await save(page);
  assert.deepEqual([await stored("filter.junk_score"), await stored("filter.spam_subject_tag")], [7, "SPAM"]);
});

scenario("one Save button stores the smart hosts and the split-domain server", async () => {
  const [{ id }] = await api("GET", "/domains");
  const paths = ["/relay", `/domains/${id}/relay`, `/domains/${id}/split-domain`];
  const hosts = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];
  for (const path of paths) defer(() => api("PUT", path, { host: "" }));
  ({ page } = await openConsole(browser, { path: "/sending", title: "Outbound mail" }));
  const servers = page.getByRole("textbox", { name: "Server", exact: true });
  await expect(servers).toHaveCount(hosts.length);
  for (const [index, host] of hosts.entries()) await servers.nth(index).fill(host);
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByText("All changes have been saved.").waitFor();
  assert.deepEqual(await Promise.all(paths.map(async (path) => (await api("GET", path)).host)), hosts);
  await assertUsable("forms-outbound");
});

scenario("a new group and a new room receive mail at the prefilled address", async () => {
  ({ page } = await openConsole(browser));
  for (const [title, add, person, name, address] of [
    ["Groups", "Add a group", "Add a member", "Sales", "sales@example.test"],
    ["Rooms and equipment", "Add a room or equipment", "Add a booking delegate", "pine", "pine@example.test"],
  ]) {
    assert.match(await send(address), /^550/);
    await go(page, title);
    await page.getByRole("button", { name: add }).click();
    await dialog().getByRole("textbox", { name: "Name", exact: true }).fill(name);
    await dialog().locator(`input[value="${address}"]`).and(dialog().getByLabel("Email address")).waitFor();
    await dialog().getByLabel(person).fill("anna");
    await page.getByRole("option", { name: /anna/i }).first().click();
    await assertUsable(`forms-${name.toLowerCase()}`);
    await saveDialog();
    assert.match(await send(address), /^250/);
  }
});

scenario("a dynamic group is previewed, accepts only named senders and filters the lists", async () => {
  for (let n = 0; n < 10; n++) {
    const user = await api("POST", "/users", { name: `pilot${n}`, person: { department: "Flight deck" } });
    defer(() => api("DELETE", `/users/${user.id}`));
  }
  ({ page } = await openConsole(browser));
  const choose = async (scope, label, option) => {
    await scope.getByLabel(label, { exact: true }).and(page.locator("input")).click();
    await page.getByRole("option", { name: option }).click();
  };
  await go(page, "Groups");
  await page.getByRole("button", { name: "Add a group" }).click();
  await dialog().getByRole("textbox", { name: "Name", exact: true }).fill("pilots");
  await choose(dialog(), "Group type", "Dynamic");
  await dialog().getByLabel("Department").fill("flight*");
  await dialog().getByText("Matching users: 10", { exact: true }).waitFor();
  await dialog().getByLabel("Filter members").fill("pilot7");
  await expect(dialog().getByRole("list", { name: "Members" }).getByRole("listitem")).toHaveCount(1);
  await choose(dialog(), "Allowed senders", "Specific senders");
  await dialog().getByLabel("External senders").fill("tower.example");
  await shot(page, "group-dynamic");
  await saveDialog();
  const [group] = (await api("GET", "/groups?search=pilots")).items;
  defer(() => api("DELETE", `/groups/${group.id}`));
  assert.match(await smtp("stranger@remote.example", "pilots@example.test"), /^550 5\.7\.1/);
  assert.match(await smtp("control@tower.example", "pilots@example.test"), /^250/);

  await choose(page, "Filter by type", "Dynamic");
  await expect(page.getByRole("button", { name: /^More actions/ })).toHaveCount(1);
  await shot(page, "groups-filtered");
  await go(page, "Users");
  await page.getByPlaceholder("All groups").fill("pilo");
  await page.getByRole("option", { name: "pilots" }).click();
  await expect(page.getByRole("button", { name: /^More actions/ })).toHaveCount(10);
  await shot(page, "users-filtered");
  await choose(page, "Filter by status", "disabled");
  await page.getByText("Nothing matches").waitFor();
});

scenario("the address of a group is derived from any name, and can be changed or left out", async () => {
  const [anna] = (await api("GET", "/users?search=anna")).items;
  await api("POST", "/groups", { name: "export", addresses: ["export@example.test"], members: [anna.id] });
  ({ page } = await openConsole(browser));
  await go(page, "Groups");
  await page.getByRole("button", { name: "Add a group" }).click();
  const email = dialog().getByLabel("Email address");
  await dialog().getByRole("textbox", { name: "Name", exact: true }).fill("Büro Café (2)");
  await expect(email).toHaveValue("buero-cafe-2@example.test");
  await email.fill("anna@example.test");
  await dialog().getByRole("button", { name: "Save" }).click();
  await dialog().getByRole("alert").getByText("anna@example.test").first().waitFor();
  assert.equal((await api("GET", "/groups?search=caf")).total, 0);
  await email.fill("");
  await saveDialog();
  assert.deepEqual((await api("GET", "/groups?search=caf")).items.map((group) => group.addresses), [[]]);

  await page.getByRole("button", { name: "export", exact: true }).click();
  await expect(email).toHaveValue("export@example.test");
  await email.fill("vertrieb@example.test");
  await dialog().getByLabel("Additional addresses").fill("export");
  await saveDialog();
  await page.getByRole("cell", { name: "vertrieb@example.test" }).waitFor();
  for (const address of ["vertrieb@example.test", "export@example.test"]) assert.match(await send(address), /^250/);
});

scenario("a mistyped alias target is flagged before it is saved", async () => {
  ({ page } = await openConsole(browser));
  const targetsOf = async (name) => (await api("GET", `/aliases?search=${name}`)).items.map((alias) => alias.targets);
  const begin = async (name, targets) => {
    await page.getByRole("button", { name: "Add an alias" }).click();
    await dialog().getByRole("textbox", { name: "Alias", exact: true }).fill(name);
    await dialog().getByLabel("Delivers to").fill(targets);
    await dialog().getByRole("button", { name: "Save" }).click();
  };
  await go(page, "Aliases");
  await begin("orders", "anan\nbob\npartner@remote.example");
  await expect(dialog().getByRole("alert")).toHaveText("anan@example.test does not receive mail. Check the spelling.", { useInnerText: true });
  await expect.poll(() => targetsOf("orders")).toEqual([]);
  await assertUsable("forms-alias");
  await dialog().getByLabel("Delivers to").fill("anna");
  await saveDialog();
  assert.match(await send("orders@example.test"), /^250/);
  await begin("trainee", "starts.monday");
  await saveDialog("Save anyway");
  await expect.poll(() => targetsOf("trainee")).toEqual([["starts.monday"]]);
});

scenario("rules are reordered with the keyboard, and a block entry with a wildcard takes effect", async () => {
  ({ page } = await openConsole(browser));
  // Mail from a private address is filtered only if that address is a gateway.
  await overrideSetting("smtp.trusted_networks", "127.0.0.1");
  defer(() => api("PUT", "/mail-rules", { rules: [] }));
  defer(() => api("PUT", "/senders", { allow: [], block: [] }));
  const rule = (name, decision, text) => ({ name, decision, conditions: [{ field: "subject", how: "contains", text }] });
  await api("PUT", "/mail-rules", { rules: [rule("Lottery", "junk", "lottery"), rule("No offers", "refuse", "offer"), rule("Offers", "take", "offer")] });
  assert.match(await send("anna@example.test"), /^5/);
  await go(page, "Mail flow rules");
  const up = page.getByRole("button", { name: "Move Offers up" });
  await up.focus();
  for (const position of [2, 1]) {
    await page.keyboard.press("Enter");
    await page.getByText(`Offers is now rule ${position} of 3.`).waitFor({ state: "attached" });
    await focused(up);
  }
  await expect(up).toBeDisabled();
  await expect.poll(async () => (await api("GET", "/mail-rules")).rules.map((one) => one.name)).toEqual(["Offers", "Lottery", "No offers"]);
  assert.match(await send("anna@example.test"), /^250/);
  await assertUsable("forms-filter");

  await go(page, "Allow and block lists");
  await page.getByLabel("Blocked senders").fill("*@remote.example");
  await save(page);
  assert.match(await send("anna@example.test"), /^5/);
  assert.match(await send("anna@example.test", "sender@other.example"), /^250/);
});

scenario("a page that was left open keeps what others have saved since", async () => {
  ({ page } = await openConsole(browser));
  defer(() => api("PUT", "/senders", { allow: [], block: [] }));
  defer(() => api("PUT", "/script", { text: "" }));
  await go(page, "Allow and block lists");
  await page.getByLabel("Blocked senders (block list)").fill("mine.example");
  await api("PUT", "/senders", { allow: ["friend.example"], block: ["phisher.example"] });
  await save(page.getByRole("main"));
  assert.deepEqual(await api("GET", "/senders"), { allow: ["friend.example"], block: ["mine.example", "phisher.example"] });
  await expect(page.getByLabel("Safe senders (allow list)")).toHaveValue("friend.example");

  await go(page, "Mail flow rules");
  await page.getByLabel("Global Sieve script").fill("# mine");
  await api("PUT", "/script", { text: "# theirs" });
  await page.getByRole("button", { name: "Save script" }).click();
  await page.getByText("This has been changed elsewhere since you opened it.").waitFor();
  assert.equal((await api("GET", "/script")).text, "# theirs");
});

scenario("a stale list setting is refused, and a stale service is merged", async () => {
  resetAfterwards("smtp.relay_networks");
  defer(() => api("PUT", "/services/pop3s", { enabled: true }));
  ({ page } = await signedIn(browser));
  await page.goto(`${URL}/admin/relay`);
  const form = page.getByRole("form", { name: "Settings" });
  await form.getByRole("textbox", { name: "Relay for trusted networks" }).fill("192.0.2.1");
  await api("PUT", "/settings/smtp.relay_networks", { value: "192.0.2.2" });
  await form.getByRole("button", { name: "Save", exact: true }).click();
  await form.getByText("This has been changed elsewhere since you opened it.").waitFor();
  assert.equal(await stored("smtp.relay_networks"), "192.0.2.2");
  await form.getByRole("button", { name: "Discard" }).click();

  await page.goto(`${URL}/admin/services`);
  await page.getByRole("button", { name: "POP3 pop3s" }).click();
  await dialog().getByRole("textbox", { name: "Port", exact: true }).fill("1995");
  await api("PUT", "/services/pop3s", { enabled: false });
  await saveDialog();
  assert.deepEqual((await api("GET", "/services")).settings.pop3s, { enabled: false, port: 1995, addresses: [] });
});

scenario("the limits of a domain and the HTTP proxy are saved", async () => {
  ({ page } = await openConsole(browser));
  const [{ id, name }] = await api("GET", "/domains");
  defer(() => api("PUT", `/domains/${id}`, { name, primary: true, max_users: 0, max_message_bytes: 0 }));
  defer(() => api("PUT", "/http-proxy", {}));
  await go(page, "Domains");
  await page.getByRole("main").getByText("example.test", { exact: true }).first().click();
  await dialog().getByLabel("Maximum number of users").fill("500");
  await dialog().getByLabel("Maximum outgoing message size (MB)").fill("20");
  await saveDialog();
  const [domain] = await api("GET", "/domains");
  assert.deepEqual([domain.max_users, domain.max_message_bytes], [500, 20 * 1048576]);

  await go(page, "Networks and schedules");
  await page.getByRole("button", { name: "Configure the proxy" }).click();
  await dialog().getByLabel("Host name").fill("127.0.0.1");
  await dialog().getByLabel("Port", { exact: true }).fill(new globalThis.URL(URL).port);
  await saveDialog();
  await page.getByText("requests through 127.0.0.1 on port").waitFor();
  assert.match((await api("GET", "/http-proxy")).bypass_networks, /^127\.0\.0\.0\/8/);
});

scenario("NNTP is enabled, and a newsgroup is opened to anonymous readers", async () => {
  ({ page } = await openConsole(browser));
  resetAfterwards("nntp.enabled");
  const [domain] = await api("GET", "/domains");
  const { mailbox } = await api("POST", `/domains/${domain.id}/public-folders`);
  await api("POST", `/users/${mailbox}/folders`, { name: "Company News" });
  await go(page, "Newsgroups");
  const notice = page.getByText("NNTP is disabled");
  await notice.waitFor();
  const name = "Allow reading example.test.company-news without signing in";
  await page.getByRole("checkbox", { name }).click();
  await page.getByRole("checkbox", { name, checked: true, disabled: false }).waitFor();
  await assertAccessible(page);
  await page.getByText("Enable NNTP", { exact: true }).click();
  await save(page.getByRole("main"));
  await notice.waitFor({ state: "hidden" });
  const { enabled, items } = await api("GET", "/newsgroups");
  assert.deepEqual([enabled, items.map((group) => group.anonymous)], [true, [true]]);
});
