import type { ReactElement } from "react";

import { SortingPage } from "../../shared/account/sorting";
import { PageForm } from "../parts/page-form";
import { CustomScript } from "./users/custom-script";

/** Webmail has separate pages for the out-of-office reply and the sender lists. Here they share a page, and so a Save button. */
export function OwnRulesPage(): ReactElement {
  // Save skips unchanged sections, so deactivating a custom script needs its own button.
  return <PageForm readOnly={false}><SortingPage ScriptAlert={CustomScript} /></PageForm>;
}
