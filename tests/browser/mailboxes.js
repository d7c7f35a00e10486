// Shared and delegated mailboxes for a scenario.
import { api } from "./console.js";
import { newUser } from "./new-users.js";
import { mailboxClient, URL } from "./reading.js";
import { defer } from "./scenario.js";

const ANNA = "anna@example.test";

/** Each function gives anna access to a mailbox, and returns the mailbox's user name and display name. */
export const MAILBOXES = {
  own: async () => ({ user: "anna", name: "Anna Example" }),
  async delegated() {
    const id = await newUser("maria");
    await api("POST", `/users/${id}/delegates`, { who: ANNA });
    await api("POST", `/users/${id}/folders/0/shares`, { who: ANNA, access: "write" });
    defer(() => api("DELETE", `/users/${id}?remove_mailbox=true`));
    return { id, user: "maria", name: "Maria Example" };
  },
  async shared() {
    const fields = { name: "support", display_name: "Example Support", members: ["anna"] };
    const { id } = await api("POST", "/shared-mailboxes", fields);
    defer(() => api("DELETE", `/users/${id}?remove_mailbox=true`));
    return { id, user: "support", name: "Example Support" };
  },
};

/** Adds the helpers of `mailboxClient` to a result of `MAILBOXES`. They use the session of `tab`. */
export async function connectMailbox({ context }, mailbox) {
  const address = `${mailbox.user}@example.test`;
  const { accounts } = await (await context.request.get(`${URL}/jmap/session`)).json();
  const accountId = Object.keys(accounts).find((id) => accounts[id].name === address);
  return { ...mailbox, address, accountId, ...mailboxClient(context, accountId) };
}

/** A headless browser displays no notifications. This init script collects them instead. */
export function recordNotifications() {
  globalThis.notifications = [];
  globalThis.Notification = class {
    static permission = "granted";
    constructor(title, { body }) {
      globalThis.notifications.push(Object.assign(this, { title, body }));
    }
    close() {}
  };
}
