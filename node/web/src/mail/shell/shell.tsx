import { Outlet, useLocation } from "@tanstack/react-router";
import { lazy, Suspense, useEffect, useState } from "react";

import { appearance, productName } from "../../shared/appearance";
import { plural, t } from "../../shared/language";
import { start } from "../../shared/start";
import { Editors } from "../compose/host";
import { compose } from "../compose/open";
import { openMenu } from "../inbox/list/open-menu";
import { onSign } from "../jmap/client";
import { undo } from "../notices";
import { queries } from "../queries";
import { history, linkTo } from "./address";
import { Avatar } from "./avatar";
import { focusContent } from "./focus";
import { Icon, type IconName } from "./icon";
import { useKeys } from "./keys";
import { Notices } from "./notices";
import { announcement, headRoom, popup, reachable, reminderBar, signedOff, unread } from "./state";

const SignOn = lazy(() => import("../sign-on"));
const KeyList = lazy(() => import("./key-list"));

const areas = (): [IconName, string][] => [
  ["mail", t("Mail")], ["calendar", t("Calendar")], ["contacts", t("Contacts")], ["tasks", t("Tasks")], ["notes", t("Notes")], ["settings", t("Settings")],
];

function Areas() {
  const shown = useLocation({ select: ({ pathname }) => pathname.split("/")[1] || "mail" });
  const count = unread.use();
  const title = areas().find(([name]) => name === shown)?.[1];
  useEffect(() => {
    document.title = `${count > 0 ? `(${count}) ` : ""}${title ? `${title} – ` : ""}${productName()}`;
  }, [count, title]);
  return (
    <nav className="shell-areas" aria-label={t("Areas")}>
      {areas().map(([name, label]) => (
        <a key={name} {...linkTo(name === "mail" ? "/" : `/${name}`)} aria-current={name === shown ? "page" : undefined}
          aria-description={name === "mail" && count > 0 ? plural(count, "{n} unread", "{n} unread") : undefined}>
          <span data-dot={(name === "mail" && name !== shown && count > 0) || undefined}><Icon name={name} size={22} /></span>
          {label}
        </a>
      ))}
    </nav>
  );
}

function Person({ showKeys }: { showKeys: () => void }) {
  const { display_name: name, mail } = start.session!;
  return (
    <button type="button" className="shell-person" aria-label={t("Account menu for {name}", { name: name || mail })} aria-haspopup="menu"
      onClick={({ currentTarget }) => openMenu(({ showAccountMenu }) => showAccountMenu(currentTarget, showKeys))}><Avatar name={name} address={mail} /></button>
  );
}

function Conditions() {
  const isReachable = reachable.use();
  const [isOutdated, setOutdated] = useState(false);
  useEffect(() => onSign("release", (release) => setOutdated(!!start.release && release !== start.release)), []);
  return (
    <div className="shell-conditions" role="status">
      {!isReachable && <p>{t("You are offline. Changes to messages and notes will be sent when you reconnect.")}</p>}
      {isReachable && isOutdated && <p>{t("A new version is available.")} <button type="button" onClick={() => location.reload()}>{t("Reload")}</button></p>}
      {start.standby && <p>{t("This server was restored from a backup and is on standby. Mail to other servers is not sent yet.")}</p>}
      {reminderBar.use()}
    </div>
  );
}

const OpenPopup = () => popup.use();
const Announcement = () => <div className="unseen" aria-live="polite">{announcement.use()}</div>;

function signedOnAgain() {
  signedOff.set(false);
  void queries.invalidateQueries();
}

/** What stands around all areas. An area fills `main`, which has a height of its own and scrolls. */
export function Shell() {
  const [showsKeys, setShowsKeys] = useState(false);
  const isSignedOff = signedOff.use();
  const go = (href: string) => () => history.push(href);
  useKeys({
    "?": () => setShowsKeys(true), z: () => undo(), c: () => compose({ kind: "new" }),
    "g i": go("/"), "g d": go("/mail/drafts"), "g t": go("/mail/sent"), "g s": go("/mail/starred"),
    "g a": go("/mail/archive"), "g c": go("/contacts"), "g l": go("/calendar"), "g k": go("/tasks"),
  });
  return (
    <div className="shell" data-signed-off={isSignedOff || undefined}>
      <header className="shell-head">
        <button type="button" className="shell-skip" onClick={focusContent}>{t("Skip to the content")}</button>
        <a className="shell-brand" {...linkTo("/")} aria-label={productName()}>
          <img src={appearance().logo || "/icon.svg"} alt="" /><span dir="auto">{productName()}</span>
        </a>
        <div className="shell-room" ref={headRoom.set} />
        <Person showKeys={() => setShowsKeys(true)} />
      </header>
      <Conditions />
      <Areas />
      <main className="shell-main" tabIndex={-1}><Outlet /></main>
      <Editors />
      <Notices />
      <OpenPopup />
      <Announcement />
      <Suspense>{showsKeys && <KeyList onClose={() => setShowsKeys(false)} />}</Suspense>
      <Suspense>{isSignedOff && <SignOn again done={signedOnAgain} />}</Suspense>
    </div>
  );
}
