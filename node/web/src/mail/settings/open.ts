import { ownAccount } from "../jmap/client";
import { history } from "../shell/address";

/** Returns the address of a settings page for a mailbox. */
export const settingsAddress = (path: string, accountId: string): string =>
  accountId === ownAccount() ? path : `${path}?mailbox=${accountId}`;

/** Opens the rule editor with a condition on this sender. The address is in the URL fragment, which no server logs. */
export function createRuleForSender(accountId: string, address: string): void {
  history.push(
    `${settingsAddress("/settings/rules", accountId)}#${new URLSearchParams({ from: address })}`,
  );
}
