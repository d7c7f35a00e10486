import type { ReactElement } from "react";

import { t } from "../../../shared/language";
import { Bounce } from "./bounce";
import type { Content } from "./details";
import { Files } from "./files";
import { Note } from "./notes";
import { partsOf } from "./parts";

interface Props { accountId: string; content: Content; preview: string; isActive: boolean }

/** Lists the attachments of a message and explains the parts that cannot be displayed. */
export function PartList({ accountId, content, preview, isActive }: Props): ReactElement {
  const { files, protection, deliveryStatus, calendar, hasTnef } = partsOf(content, preview);
  return (
    <>
      {protection === "encrypted" && <Note icon="lock"><p>{t("This message is encrypted. Open it in a mail app that has your private key.")}</p></Note>}
      {protection === "opaque-signed" && <Note icon="warning"><p>{t("The text of this message is enclosed in an S/MIME signature, which webmail cannot open. Open the message in a mail app.")}</p></Note>}
      {protection === "clear-signed" && <Note><p>{t("This message has a digital signature. Webmail has not verified it.")}</p></Note>}
      {hasTnef && <Note icon="warning"><p>{t("Part of this message is in Outlook's Rich Text format (winmail.dat), which webmail cannot open. Ask the sender to resend it as HTML.")}</p></Note>}
      {deliveryStatus && <Bounce accountId={accountId} part={deliveryStatus} />}
      {calendar && <div className="mail-calendar-part"><Files accountId={accountId} files={[calendar]} /></div>}
      <Files accountId={accountId} files={files} isActive={isActive} />
    </>
  );
}
