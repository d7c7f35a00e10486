import { type ReactElement, useEffect, useState } from "react";

import { SortingPage } from "../../shared/account/sorting";
import { history } from "../shell/address";
import { MailboxSelect, useChosenHome } from "./mailbox-select";

/** Opens the rule editor if the URL names a sender (see `createRuleForSender`). */
export function RulesPage(): ReactElement {
  const [sender, setSender] = useState(() => new URLSearchParams(history.location.hash.slice(1)).get("from") ?? undefined);
  // A reload must not open the editor again.
  useEffect(() => void (sender && history.replace(history.location.pathname + history.location.search)), [sender]);
  const home = useChosenHome();
  // The sender belongs to the mailbox that the page was opened with.
  const [firstHome] = useState(home);
  if (sender && home !== firstHome) setSender(undefined);
  return <SortingPage rulesOnly sender={sender} home={home} mailboxSelect={<MailboxSelect />} />;
}
