// New accounts for a scenario, so that it finds no mail, preferences, shares or credentials of another one.
import assert from "node:assert/strict";

import { need } from "./browser.js";
import { api } from "./console.js";

/**
 * Creates a user such as "Anna Example" with POSTHOUSE_PASSWORD, and returns the ID. An existing user of that name is deleted with the
 * mailbox. Reusing the name keeps addresses literal in the scenarios, and a search of the address list has only one result.
 */
export async function newUser(name, fields) {
  const previous = (await api("GET", `/users?search=${name}`)).items.find((user) => user.name === name);
  const displayName = `${name[0].toUpperCase()}${name.slice(1)} Example`;
  if (previous) {
    assert.equal(previous.display_name, displayName, `${name} is not a test user and is not deleted`);
    await api("DELETE", `/users/${previous.id}?remove_mailbox=true`);
  }
  return (await api("POST", "/users", { name, display_name: displayName, password: need("POSTHOUSE_PASSWORD"), ...fields })).id;
}

export const newUsers = (...names) => Promise.all(names.map((name) => newUser(name)));

/** Creates a group whose address is its name. `members` are user IDs. */
export const newGroup = (name, members) => api("POST", "/groups", { name, addresses: [name], members });
