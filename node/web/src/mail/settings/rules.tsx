import { type ReactElement, useEffect, useState } from "react";

import { SortingPage } from "../../shared/account/sorting";
import { history } from "../shell/address";

/** Opens the rule editor if the URL names a sender (see `createRuleForSender`). */
export function RulesPage(): ReactElement {
  const [sender] = useState(() => new URLSearchParams(history.location.hash.slice(1)).get("from") ?? undefined);
  // A reload must not open the editor again.
  useEffect(() => void (sender && history.replace(history.location.pathname)), [sender]);
  return <SortingPage rulesOnly sender={sender} />;
}
