import { t } from "../language";
import { Page } from "../parts/page";
import { OWN } from "../parts/sharing/home";
import { MailFolders } from "../parts/sharing/mail-folders";

export function SharingPage() {
  return (
    <Page title={t("Shared mail and deputies")} about={t("Who sees your folders, and who acts in your name. Calendars and contacts are shared on the page Your account.")}>
      <MailFolders home={OWN} kind="person" />
    </Page>
  );
}
