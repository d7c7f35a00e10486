import "../more-styles";
import "../../shared/style.css";
import "./settings.css";

import { useLocation, useNavigate } from "@tanstack/react-router";
import { lazy, type MouseEvent, Suspense } from "react";

import { AccountPage } from "../../shared/account/account";
import { SharingPage } from "../../shared/account/sharing";
import { SortingPage } from "../../shared/account/sorting";
import { t } from "../../shared/language";
import { forget, loss } from "../shell/sign-off";
import { GeneralPage } from "./general";

const IdentitiesPage = lazy(() => import("../compose/identities"));
const RecoverPage = lazy(() => import("./recover"));
const WaitingPage = lazy(() => import("../compose/waiting"));

const PARTS = [
  { path: "/settings", label: t("General"), page: <GeneralPage /> },
  { path: "/settings/senders", label: t("Senders and signatures"), page: <IdentitiesPage /> },
  { path: "/settings/waiting", label: t("Scheduled messages"), page: <WaitingPage /> },
  { path: "/settings/rules", label: t("Rules and out of office"), page: <SortingPage /> },
  { path: "/settings/sharing", label: t("Sharing and delegates"), page: <SharingPage /> },
  { path: "/settings/recover", label: t("Recover deleted items"), page: <RecoverPage /> },
  { path: "/settings/account", label: t("Your account"), page: <AccountPage signedOff={forget} loss={loss} /> },
];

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
          <a key={path} href={path} aria-current={path === shown.path ? "page" : undefined} onClick={(event) => go(event, path)}>{label}</a>
        ))}
      </nav>
      <div className="settings-page"><Suspense>{shown.page}</Suspense></div>
    </div>
  );
}
