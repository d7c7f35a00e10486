import { Alert, Checkbox, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { plural, t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Loaded } from "../../../shared/parts/feedback";
import { Sortable } from "../../parts/sortable";
import { REMOVALS_KEY, RemovalStatus, useRemovals } from "./status";

type Preview = Schemas["MessageRemovalPreview"];
type Copy = Schemas["MessageCopyView"];

function copyState(copy: Copy): string {
  if (copy.answered) return t("Answered");
  return copy.read ? t("Read|state") : t("Unread");
}

function copyNote(copy: Copy): string {
  if (copy.folder == null) return t("Stays there, but cannot be released");
  if (copy.on_hold) return t("Removed, but never purged (legal hold)");
  return copy.recoverable ? "" : t("Cannot be undone");
}

function Copies({
  preview: { messages, copies, unsearched_mailboxes: unsearched },
}: {
  preview: Preview;
}): ReactElement {
  const mailboxes = new Set(copies.map((copy) => copy.mailbox)).size;
  const subjects = [...new Set(messages.map((message) => message.subject || t("(no subject)")))];
  return (
    <>
      <Text fw={600} className="wrap">
        {subjects.join(" · ")}
      </Text>
      <Text>
        {t("Copies: {copies}. Mailboxes: {mailboxes}. Read: {read}.", {
          copies: copies.length,
          mailboxes,
          read: copies.filter((copy) => copy.read).length,
        })}
      </Text>
      {unsearched > 0 && (
        <Alert
          color="yellow"
          variant="light"
          title={plural(
            unsearched,
            "{n} mailbox could not be searched. The removal processes it later.",
            "{n} mailboxes could not be searched. The removal processes them later.",
          )}
        />
      )}
      {copies.some((copy) => !copy.recoverable) && (
        <Alert
          color="yellow"
          variant="light"
          title={t(
            "Some mailboxes keep no recoverable items, so their copies are deleted permanently.",
          )}
        />
      )}
      {copies.length > 0 && (
        <Sortable
          dense
          label={t("Copies in mailboxes")}
          rows={copies.map((copy, key) => ({ ...copy, key }))}
          rowKey={(copy) => copy.key}
          columns={[
            { title: t("Mailbox"), cell: (copy) => copy.mailbox, by: true },
            { title: t("Folder"), cell: (copy) => copy.folder ?? t("Quarantine"), by: true },
            { title: t("Status"), cell: copyState, by: true },
            { title: t("Note"), cell: copyNote, by: true },
          ]}
        />
      )}
    </>
  );
}

/** Shows who has these tracked messages, and removes them from all mailboxes. */
export function RemovalDialog({
  messages,
  close,
}: {
  messages: string[];
  close: () => void;
}): ReactElement {
  const queries = useQueryClient();
  const [block, setBlock] = useState<string[]>([]);
  // Each search is audited and reads all mailboxes, so it runs once for each opening of the dialog.
  const preview = useQuery({
    queryKey: ["message-removal-preview", messages],
    queryFn: () => api("post", "/message-removals/preview", { body: { messages } }),
    staleTime: Infinity,
    gcTime: 0,
    retry: false,
  });
  const start = useMutation({
    mutationFn: () => api("post", "/message-removals", { body: { messages, block } }),
    onSuccess: () =>
      Promise.all(
        [REMOVALS_KEY, ["senders"]].map((queryKey) => queries.invalidateQueries({ queryKey })),
      ),
  });
  const removal = useRemovals().data?.find((one) => one.id === start.data?.id) ?? start.data;
  const title = t("Remove from all mailboxes");
  if (removal)
    return (
      <Editor title={title} opened onClose={close} keep>
        <RemovalStatus removal={removal} />
      </Editor>
    );
  return (
    <Editor
      title={title}
      opened
      onClose={close}
      keep
      onSave={preview.data && ((): void => start.mutate())}
      save={title}
      busy={start.isPending}
      error={start.error}
    >
      <Text size="sm" c="dimmed">
        {t(
          "The copies and their events move to recoverable items that only administrators see. Nothing changes until you confirm.",
        )}
      </Text>
      <Loaded query={preview}>
        {(found) => (
          <>
            {found.senders.length > 0 && (
              <Checkbox.Group
                value={block}
                onChange={setBlock}
                label={t("Block the sender")}
                description={t(
                  "Do not block an address that the attacker has forged, because its real owner would be blocked too.",
                )}
              >
                <Stack gap="xs" mt="xs">
                  {found.senders.map((sender) => (
                    <Checkbox key={sender} value={sender} label={sender} />
                  ))}
                </Stack>
              </Checkbox.Group>
            )}
            <Copies preview={found} />
          </>
        )}
      </Loaded>
    </Editor>
  );
}
