import { history } from "../shell/address";

/** Opens the rule editor with a condition on this sender. The address is in the URL fragment, which no server logs. */
export function createRuleForSender(address: string): void {
  history.push(`/settings/rules#${new URLSearchParams({ from: address })}`);
}
