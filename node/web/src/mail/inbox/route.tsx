import { lazy, type ReactElement } from "react";

import InboxPage from "./page";
import { place } from "./place";

const MessageWindow = lazy(() => import("./window/page"));

/** Shows the mail page, or a single message if the address asks for that. */
export function MailRoute(): ReactElement {
  const here = place.use();
  return here.view ? <MessageWindow key={here.emailId} here={here} /> : <InboxPage />;
}
