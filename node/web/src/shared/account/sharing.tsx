import type { ReactNode } from "react";

import { t } from "../language";
import { Page } from "../parts/page";
import { OWN } from "../parts/sharing/home";
import { MailFolders } from "../parts/sharing/mail-folders";

export function SharingPage({ children }: { children?: ReactNode }) {
  return (
    <Page title={t("Sharing and delegates")} about={t("Choose who can see your folders and who can act on your behalf.")}>
      <MailFolders home={OWN} kind="person" />
      {children}
    </Page>
  );
}
