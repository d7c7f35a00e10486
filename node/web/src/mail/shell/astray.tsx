import { t } from "../../shared/language";
import { linkTo } from "./address";

export function Missing() {
  return <div className="shell-empty"><h1>{t("Page not found.")}</h1><a {...linkTo("/")}>{t("Inbox")}</a></div>;
}

/** Mostly a part of the pages that could not be loaded: the connection has gone, or the node has another release by now. */
export function Failed() {
  return (
    <div className="shell-empty" role="alert">
      <h1>{t("This page cannot be shown.")}</h1>
      <button type="button" className="shell-button" onClick={() => location.reload()}>{t("Reload")}</button>
    </div>
  );
}
