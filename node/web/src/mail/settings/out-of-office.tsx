import type { ReactElement } from "react";

import { awayOf } from "../../shared/account/away-period";
import { AwayForm, CustomScriptAlert, useOwnRules } from "../../shared/account/sorting";
import { t } from "../../shared/language";
import { Loaded } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { knownZone } from "../calendar/time";
import { DateInput, TimeInput } from "../groupware/date-input";
import { timeZone } from "../preferences";
import { MailboxSelect, useChosenHome } from "./mailbox-select";
import { ReplyEditor } from "./reply-editor";

export default function OutOfOfficePage(): ReactElement {
  const home = useChosenHome();
  const { sorting, save } = useOwnRules(home);
  const periodInputs = { zone: knownZone(timeZone()) ?? "UTC", DateField: DateInput, TimeField: TimeInput };
  return (
    <Page title={t("Automatic replies")} about={t("The server sends the replies, even when your computer is off.")}>
      <MailboxSelect />
      <Loaded key={home} query={sorting}>
        {(found) => (
          <>
            <CustomScriptAlert view={found} />
            <AwayForm before={{ ...awayOf(found), html: found.away_html ?? "" }} busy={save.isPending} periodInputs={periodInputs} ReplyField={ReplyEditor}
              stored={found.rules.away} save={(away, shown) => save.mutateAsync({ away, shown: { away: shown } })} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
