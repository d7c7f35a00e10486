import { Text } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { when } from "../../../shared/format";
import { said, t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { Page } from "../../../shared/parts/page";
import { Sortable } from "../../parts/sortable";
import { type Removal, RemovalStatus, summary, useRemovals } from "./status";

function subject({ messages }: Removal): string {
  const first = messages[0]?.subject || t("(no subject)");
  return messages.length > 1
    ? t("{addresses} and {n} more", { addresses: first, n: messages.length - 1 })
    : first;
}

export function MessageRemovalsPage(): ReactElement {
  const removals = useRemovals();
  const [openedId, setOpenedId] = useState<string>();
  const opened = removals.data?.find((removal) => removal.id === openedId);
  return (
    <Page
      title={t("Removed messages")}
      about={t(
        "Messages that administrators have removed from all mailboxes. Open a removal to undo it.",
      )}
    >
      <Loaded query={removals}>
        {(all) =>
          all.length === 0 ? (
            <Empty title={t("No messages have been removed")}>
              {t(
                "To remove a message such as phishing mail, find it in message tracking and open it.",
              )}
            </Empty>
          ) : (
            <Sortable
              dense
              label={t("Removed messages")}
              rows={all}
              rowKey={(removal) => removal.id}
              onOpen={(removal) => setOpenedId(removal.id)}
              columns={[
                { title: t("Subject"), cell: subject, by: true },
                { title: t("From"), cell: (removal) => removal.messages[0]?.from, by: true },
                {
                  title: t("Time"),
                  cell: (removal) => when(removal.requested),
                  by: (removal) => removal.requested,
                },
                { title: t("Administrator"), cell: (removal) => said(removal.by), by: true },
                { title: t("Status"), cell: summary },
              ]}
            />
          )
        }
      </Loaded>
      {opened && (
        <Editor title={subject(opened)} opened onClose={() => setOpenedId(undefined)}>
          <RemovalStatus removal={opened} />
          {opened.messages.map(({ id, from, subject }) => (
            <Text key={id} size="sm" className="wrap">
              {[id, from, subject].filter(Boolean).join(" · ")}
            </Text>
          ))}
        </Editor>
      )}
    </Page>
  );
}
