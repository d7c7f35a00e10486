// What stands between the head of a message and its text.
import type { ReactNode } from "react";

import { locale, said, t } from "../../../shared/language";
import { compose } from "../../compose/open";
import { Icon, type IconName } from "../../shell/icon";
import { plain } from "../words";
import type { Details } from "./details";

export function Note({ icon, isWarning, children }: { icon?: IconName; isWarning?: boolean; children: ReactNode }) {
  return <div className="mail-note" role="note" data-warning={isWarning || undefined}>{icon && <Icon name={icon} size={18} />}{children}</div>;
}

export function Warnings({ trust, address }: { trust: Details["trust"]; address: string }) {
  const values = { address: plain(address) };
  if (trust.sender === "failed") {
    return <Note icon="warning" isWarning><p>{t("This message probably does not come from {address}. Do not open its links or attachments.", values)}</p></Note>;
  }
  if (trust.isNamedLikeColleague) {
    return <Note icon="warning" isWarning><p>{t("The sender uses the name of a colleague, but the message comes from the external address {address}.", values)}</p></Note>;
  }
  // Most external mail is harmless, so the warning colour is reserved for the two cases above.
  return trust.isExternal && <Note><p>{t("This message comes from outside your organisation.")}</p></Note>;
}

export function WhyJunk({ rating }: { rating: Details["rating"] }) {
  if (!rating?.isJunk) return <Note icon="junk"><p>{t("The spam filter did not move this message to Junk. A user or a rule moved it here.")}</p></Note>;
  const reasons = rating.reasons.filter(({ points }) => points > 0);
  return (
    <Note icon="junk">
      <div>
        <p><b>{t("Why is this in Junk?")}</b> {said(rating.text)}</p>
        {reasons.length > 0 && <ul>{reasons.map(({ name, text, points }) => <li key={name}>{said(text)} (+{points.toLocaleString(locale)})</li>)}</ul>}
      </div>
    </Note>
  );
}

/** `always` is offered only for a sender who is proven: anybody can write another's address. */
export function Pictures({ state, show, always }: { state: Details["remotePictures"]; show: () => void; always?: () => void }) {
  if (state === "none") return null;
  if (state === "forbidden") return <Note icon="picture"><p>{t("Your administrator has disabled remote images.")}</p></Note>;
  return (
    <Note icon="picture">
      <p>{t("Remote images are blocked.")}</p>
      <button type="button" onClick={show}>{t("Show images")}</button>
      {always && <button type="button" onClick={always}>{t("Always from this sender")}</button>}
    </Note>
  );
}

export function Importance({ details }: { details: Details }): ReactNode {
  if (details.importance === "high") return <div className="mail-importance" data-high><span aria-hidden>! </span>{t("High importance")}</div>;
  return details.importance === "low" && <div className="mail-importance">{t("Low importance")}</div>;
}

/** Offers the first web link and the first address of `List-Unsubscribe` (RFC 2369). Other URL schemes are ignored. */
export function Unsubscribe({ urls }: { urls: string[] }): ReactNode {
  const link = urls.find((url) => /^https?:\/\//i.test(url) && URL.canParse(url));
  const mailto = urls.find((url) => /^mailto:/i.test(url));
  return (link || mailto) && (
    <Note>
      <p>{t("This message is from a mailing list.")}</p>
      {link && <a className="mail-link" href={link} target="_blank" rel="noopener noreferrer">{t("Unsubscribe at {host}", { host: new URL(link).hostname })}</a>}
      {mailto && <button type="button" onClick={() => compose({ kind: "mailto", url: mailto })}>{t("Unsubscribe by email")}</button>}
    </Note>
  );
}
