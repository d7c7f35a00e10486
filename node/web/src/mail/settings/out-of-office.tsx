import type { ReactElement } from "react";

import { AwayForm, CustomScriptAlert, useOwnRules } from "../../shared/account/sorting";
import { t } from "../../shared/language";
import { Loaded } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { DateInput } from "../groupware/date-input";
import { ReplyEditor } from "./reply-editor";

export default function OutOfOfficePage(): ReactElement {
  const { sorting, save } = useOwnRules();
  return (
    <Page title={t("Automatic replies")} about={t("The server sends the replies, even when your computer is off.")}>
      <Loaded query={sorting}>
        {(found) => (
          <>
            <CustomScriptAlert view={found} />
            <AwayForm before={{ ...found.rules.away, html: found.away_html ?? "" }} busy={save.isPending} DateField={DateInput} ReplyField={ReplyEditor}
              save={(away) => save.mutateAsync({ ...found.rules, away })} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
