import "../more-styles";
import "../../shared/style.css";
import "./settings.css";

import { useLocation, useNavigate } from "@tanstack/react-router";
import { lazy, type MouseEvent, Suspense } from "react";

import { AccountPage } from "../../shared/account/account";
import { SharingPage } from "../../shared/account/sharing";
import { t } from "../../shared/language";
import { Calendars } from "../../shared/parts/sharing/calendars";
import { OWN } from "../../shared/parts/sharing/home";
import { forget, loss } from "../shell/sign-off";
import { GeneralPage } from "./general";
import { RulesPage } from "./rules";

const CalendarSettings = lazy(() => import("./calendar"));
const IdentitiesPage = lazy(() => import("../compose/identities"));
const OutOfOfficePage = lazy(() => import("./out-of-office"));
const QuarantinePage = lazy(() => import("./quarantine"));
const RecoverPage = lazy(() => import("./recover"));
const WaitingPage = lazy(() => import("../compose/waiting"));

const PARTS = [
  { path: "/settings", label: t("General"), page: <GeneralPage /> },
  { path: "/settings/senders", label: t("Senders and signatures"), page: <IdentitiesPage /> },
  { path: "/settings/waiting", label: t("Scheduled messages"), page: <WaitingPage /> },
  { path: "/settings/out-of-office", label: t("Out of office"), page: <OutOfOfficePage /> },
  { path: "/settings/rules", label: t("Mail rules"), page: <RulesPage /> },
  { path: "/settings/calendar", label: t("Calendar and reminders"), page: <CalendarSettings /> },
  { path: "/settings/sharing", label: t("Sharing and delegates"), page: <SharingPage><Calendars home={OWN} /></SharingPage> },
  { path: "/settings/quarantine", label: t("Quarantine"), page: <QuarantinePage /> },
  { path: "/settings/recover", label: t("Recover deleted items"), page: <RecoverPage /> },
  { path: "/settings/account", label: t("Your account"), page: <AccountPage signedOff={forget} loss={loss} /> },
];

/** On a phone, the links are one row that scrolls. */
const reveal = (link: HTMLElement | null) => void link?.scrollIntoView({ block: "nearest", inline: "center" });

export default function SettingsPage() {
  const { pathname } = useLocation();
  const navigate = useNavigate();
  const shown = PARTS.find(({ path }) => path === pathname) ?? PARTS[0];
  const go = (event: MouseEvent, href: string) => {
    if (event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    void navigate({ href });
  };
  return (
    <div className="settings">
      <nav aria-label={t("Settings")}>
        {PARTS.map(({ path, label }) => (
          <a key={path} href={path} ref={path === shown.path ? reveal : undefined} aria-current={path === shown.path ? "page" : undefined} onClick={(event) => go(event, path)}>{label}</a>
        ))}
      </nav>
      <div className="settings-page"><Suspense>{shown.page}</Suspense></div>
    </div>
  );
}
