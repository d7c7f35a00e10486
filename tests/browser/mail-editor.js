// The mail editor of a signed-in user.
import { expect } from "./scenario.js";

/** `user` is a result of `reader`. No helper reloads the page. */
export function editorHelpers(user) {
  const { page, shown } = user;
  const editor = page.locator(".compose:visible");
  const body = editor.locator(".compose-text");
  return {
    editor,
    body,
    setUndoPeriod: (undoSeconds) =>
      user.call("Preferences/set", { update: { singleton: { undoSeconds } } }),
    async beginReply(text) {
      await shown
        .locator(".mail-answers")
        .getByRole("button", { name: "Reply", exact: true })
        .click();
      await expect(body).toBeFocused();
      await page.keyboard.type(text);
    },
    async option(name) {
      await user.button("Message options").click();
      await page.getByRole("menuitem", { name }).click();
    },
  };
}
