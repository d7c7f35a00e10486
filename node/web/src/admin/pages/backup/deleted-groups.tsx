// Restores a group, mailing list or alias that was deleted after a restore point.

import { Alert, Button, Group, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";

type Deleted = Schemas["DeletedGroup"];
/** The path parameters of a restore point. */
type Point = { id: string; point: number };

const KINDS: Record<Deleted["kind"], string> = {
  group: t("Group"),
  mailing_list: t("Mailing list"),
  alias: t("Alias"),
};

export function DeletedGroups({ at }: { at: Point }): ReactElement {
  const [opened, setOpened] = useState(false);
  return (
    <Group>
      <Button variant="default" onClick={() => setOpened(true)}>
        {t("Restore a deleted group or alias")}
      </Button>
      <Editor
        title={t("Restore a deleted group or alias")}
        opened={opened}
        onClose={() => setOpened(false)}
      >
        {opened && <Chooser at={at} />}
      </Editor>
    </Group>
  );
}

function Chooser({ at }: { at: Point }): ReactElement {
  const queries = useQueryClient();
  const [chosen, setChosen] = useState<Deleted>();
  // Each request downloads the directory of the restore point, so the list is not refreshed in the background.
  const deleted = useQuery({
    queryKey: ["deleted-groups", at],
    queryFn: () => api("get", "/backup-plans/{id}/points/{point}/deleted-groups", { at }),
    staleTime: Infinity,
    gcTime: 0,
  });
  const restore = useMutation({
    mutationFn: (group: string) =>
      api("post", "/backup-plans/{id}/points/{point}/deleted-groups/{group}/restore", {
        at: { ...at, group },
      }),
    onSuccess: () => queries.invalidateQueries().then(() => setChosen(undefined)),
  });
  if (chosen) {
    return (
      <Stack>
        <Preview group={chosen} />
        <ProblemAlert error={restore.error} />
        <Group justify="flex-end">
          <Button variant="default" onClick={() => setChosen(undefined)}>
            {t("Back")}
          </Button>
          <Button loading={restore.isPending} onClick={() => restore.mutate(chosen.id)}>
            {t("Restore")}
          </Button>
        </Group>
      </Stack>
    );
  }
  return (
    <Stack>
      {restore.data && (
        <Alert color="green" variant="light" role="status">
          {t("{name} was restored.", { name: restore.data.name })}
        </Alert>
      )}
      <Loaded query={deleted}>
        {({ items }) =>
          items.length === 0 ? (
            <Empty title={t("No group or alias was deleted after this restore point")} />
          ) : (
            <Listing
              label={t("Deleted groups and aliases")}
              rows={items}
              rowKey={(one) => one.id}
              onOpen={(one) => {
                restore.reset();
                setChosen(one);
              }}
              columns={[
                { title: t("Name"), cell: (one) => one.name },
                { title: t("Type"), cell: (one) => KINDS[one.kind] },
              ]}
            />
          )
        }
      </Loaded>
    </Stack>
  );
}

function Preview({ group }: { group: Deleted }): ReactElement {
  return (
    <Stack gap="xs" className="wrap">
      <Text fw={600}>{group.name}</Text>
      {group.members.length > 0 && (
        <Text size="sm">
          {t("Members or targets: {names}", { names: group.members.join(", ") })}
        </Text>
      )}
      {group.subscribers > 0 && (
        <Text size="sm">{t("Subscribers: {count}", { count: group.subscribers })}</Text>
      )}
      {group.deleted_members.length > 0 && (
        <Text size="sm">
          {t("Left out, because they were deleted: {names}", {
            names: group.deleted_members.join(", "),
          })}
        </Text>
      )}
      {group.former_groups.length > 0 && (
        <Text size="sm">
          {t("Its memberships in these groups are not restored: {names}", {
            names: group.former_groups.join(", "),
          })}
        </Text>
      )}
      {group.had_rights && (
        <Text size="sm">{t("The administrative rights of the group are not restored.")}</Text>
      )}
      {group.kind !== "alias" && (
        <Text size="sm">{t("Folders that were shared with the group must be shared again.")}</Text>
      )}
    </Stack>
  );
}
