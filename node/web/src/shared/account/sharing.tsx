import { t } from "../language";
import { Page } from "../parts/page";
import { OWN } from "../parts/sharing/home";
import { MailFolders } from "../parts/sharing/mail-folders";

export function SharingPage() {
  return (
    <Page title={t("Sharing and delegates")} about={t("Choose who can see your folders and who can act on your behalf. To share calendars and contacts, open Your account.")}>
      <MailFolders home={OWN} kind="person" />
    </Page>
  );
}
