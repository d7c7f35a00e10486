// The groups of a user, and the other mailboxes in which the user has rights.

import { Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { rightsLabel } from "../../../shared/session";

function folders({ all_folders: level, can_open: canOpen }: Schemas["MailboxRightsView"]): string {
  if (!level) return canOpen ? t("Some folders") : "—";
  return { busy: t("Free/busy times only"), read: t("View all folders"), write: t("Edit all folders"), own: t("Manage all folders") }[level];
}

export function Memberships({ id }: { id: string }): ReactElement {
  const query = useQuery({ queryKey: ["users", id, "memberships"], queryFn: () => api("get", "/users/{id}/memberships", { at: { id } }) });
  return (
    <Loaded query={query}>
      {({ groups, mailboxes }) => (
        <Stack>
          <Title order={2} size="h5">{t("Groups")}</Title>
          {groups.length === 0 ? <Text size="sm">{t("The user is not a member of any group.")}</Text> : (
            <Listing label={t("Groups")} rows={groups} rowKey={(group) => group.id}
              columns={[
                { title: t("Name"), cell: (group) => group.name },
                { title: t("Address"), cell: (group) => group.mail || "—" },
                { title: t("Member"), cell: (group) => (group.nested ? t("through another group") : t("directly")) },
                { title: t("Administrative rights"), cell: (group) => (group.rights === "none" ? "—" : rightsLabel(group.rights)) },
              ]} />
          )}
          <Title order={2} size="h5">{t("Other mailboxes")}</Title>
          {mailboxes.length === 0 ? <Text size="sm">{t("The user has no rights in other mailboxes.")}</Text> : (
            <Listing label={t("Other mailboxes")} rows={mailboxes} rowKey={(mailbox) => mailbox.id}
              columns={[
                { title: t("Name"), cell: (mailbox) => mailbox.name },
                { title: t("Address"), cell: (mailbox) => mailbox.mail || "—" },
                { title: t("Access"), cell: folders },
                { title: t("Acts for the owner"), cell: (mailbox) => (mailbox.acts_for ? t("Yes") : t("No")) },
              ]} />
          )}
        </Stack>
      )}
    </Loaded>
  );
}
