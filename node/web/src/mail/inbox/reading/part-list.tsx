import { lazy, type ReactElement } from "react";

import { t } from "../../../shared/language";
import { Bounce } from "./bounce";
import type { Content } from "./details";
import { Files } from "./files";
import { Note } from "./notes";
import { Optional } from "./optional";
import { partsOf } from "./parts";

const Signature = lazy(() => import("./signature"));
const Receipt = lazy(() => import("./receipt"));

interface Props { accountId: string; content: Content; preview: string; isActive: boolean }

/** Lists the attachments of a message and explains the parts that cannot be displayed. */
export function PartList({ accountId, content, preview, isActive }: Props): ReactElement {
  const { files, protection, deliveryStatus, calendar, hasTnef } = partsOf(content, preview);
  const receipt = content.blobId ? files.find(({ type }) => /^message\/(global-)?disposition-notification$/.test(type)) : undefined;
  return (
    <>
      {protection === "encrypted" && <Note icon="lock"><p>{t("This message is encrypted. Open it in a mail app that has your private key.")}</p></Note>}
      {content.smimeSignature && <Optional><Signature signature={content.smimeSignature} /></Optional>}
      {protection === "unverified" && <Note><p>{t("This message has a digital signature. Webmail has not verified it.")}</p></Note>}
      {hasTnef && <Note><p>{t("Some content, such as formatting or Outlook items, is only in winmail.dat (Outlook's Rich Text format) and cannot be shown.")}</p></Note>}
      {deliveryStatus && <Bounce accountId={accountId} part={deliveryStatus} />}
      {calendar.length > 0 && <div className="mail-calendar-part"><Files accountId={accountId} files={calendar} /></div>}
      {receipt && <Optional><Receipt accountId={accountId} messageBlobId={content.blobId!} part={receipt} /></Optional>}
      <Files accountId={accountId} files={files.filter((file) => file !== receipt)} isActive={isActive} />
    </>
  );
}
