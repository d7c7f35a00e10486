// The user's own delegates, each with the permissions for the default folders.
import {
  Button,
  Checkbox,
  Group,
  NativeSelect,
  Radio,
  SimpleGrid,
  Stack,
  Text,
  TextInput,
  Title,
} from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { useBase } from "../../api/base";
import { api, type Schemas } from "../../api/client";
import { t } from "../../language";
import { Editor } from "../editor";
import { Loaded } from "../feedback";
import { Listing } from "../listing";
import {
  canRespond,
  DEFAULT_PERMISSIONS,
  effectivePermissions,
  type Permissions,
} from "./delegate-permissions";
import { OWN, useChange } from "./home";
import { InheritingFolders } from "./inheriting-folders";
import { RemoveDelegate } from "./remove-delegate";
import { MAY } from "./shares";

type Delegate = Schemas["DelegateAccessView"];
type Level = Schemas["AccessLevel"];

const FOLDERS = [
  { folder: "calendar", label: t("Calendar") },
  { folder: "inbox", label: t("Inbox") },
  { folder: "contacts", label: t("Contacts") },
  { folder: "tasks", label: t("Tasks") },
] as const;

const RECIPIENTS: Record<Permissions["meeting_messages"], string> = {
  both: t("The delegate and me"),
  delegate_only: t("Only the delegate"),
  owner_only: t("Only me"),
};

const levelName = (level: Level | null | undefined): string =>
  level ? MAY[level].they : t("no access");

export function Delegates(): ReactNode {
  const delegates = useQuery({
    queryKey: ["delegate-access"],
    queryFn: () => api("get", "/session/delegate-access"),
  });
  const [opened, setOpened] = useState<Delegate | "new">();
  const columns = [
    { title: t("Name"), cell: ({ who }: Delegate) => who.name },
    ...FOLDERS.map(({ folder, label }) => ({
      title: label,
      cell: ({ permissions }: Delegate) => levelName(permissions[folder]),
    })),
    {
      title: t("Invitations go to"),
      cell: ({ permissions }: Delegate) =>
        RECIPIENTS[effectivePermissions(permissions).meeting_messages],
    },
  ];
  return (
    <Stack>
      <Group justify="space-between">
        <Title order={2} size="h4">
          {t("Delegates")}
        </Title>
        <Button variant="default" onClick={() => setOpened("new")}>
          {t("Add delegate")}
        </Button>
      </Group>
      <Text size="sm">
        {t(
          "Delegates can send on behalf of this address, and can send and answer invitations in the calendars that they can edit. They see only what is shared with them.",
        )}
      </Text>
      <Loaded query={delegates}>
        {(rows) =>
          rows.length > 0 && (
            <Listing
              label={t("Delegates")}
              rows={rows}
              rowKey={({ who }) => who.id}
              onOpen={setOpened}
              columns={columns}
            />
          )
        }
      </Loaded>
      {opened && (
        <DelegateEditor
          delegate={opened === "new" ? undefined : opened}
          close={() => setOpened(undefined)}
        />
      )}
    </Stack>
  );
}

const inputOf = (delegate?: Delegate): Schemas["DelegateAccessInput"] | undefined =>
  delegate && { who: delegate.who.id, permissions: delegate.permissions };

function DelegateEditor({
  delegate,
  close,
}: {
  delegate?: Delegate;
  close: () => void;
}): ReactNode {
  const [who, setWho] = useState(delegate?.who.id ?? "");
  const [chosen, setChosen] = useState(delegate?.permissions ?? DEFAULT_PERMISSIONS);
  const permissions = effectivePermissions(chosen);
  const find = (all: Delegate[]): object | undefined =>
    inputOf(all.find((one) => one.who.id === delegate?.who.id));
  const base = useBase(inputOf(delegate), { list: { path: "/session/delegate-access", find } });
  const body = { who, permissions, ...(!delegate && { only_new: true }) };
  const save = useChange(() => api("put", "/session/delegate-access", { body, base }), close);
  const removal = delegate && <RemoveDelegate who={delegate.who} onRemoved={close} />;
  return (
    <Editor
      title={delegate?.who.name ?? t("Add delegate")}
      opened
      onClose={close}
      onSave={() => save.mutate()}
      busy={save.isPending}
      error={save.error}
      extra={removal}
    >
      {delegate ? (
        <Text size="sm" c="dimmed" className="wrap">
          {delegate.who.mail}
        </Text>
      ) : (
        <TextInput
          label={t("New delegate")}
          description={t("Name or address of a user or group")}
          value={who}
          onChange={(event) => setWho(event.currentTarget.value)}
          required
          autoCapitalize="none"
          spellCheck={false}
          data-autofocus
        />
      )}
      <Text size="sm">{t("A delegate can always send mail on your behalf.")}</Text>
      <PermissionFields
        permissions={permissions}
        change={(changes) => setChosen({ ...chosen, ...changes })}
      />
    </Editor>
  );
}

function PermissionFields({
  permissions,
  change,
}: {
  permissions: Permissions;
  change: (changes: Partial<Permissions>) => void;
}): ReactNode {
  const levels = (folder: string) =>
    [null, ...(Object.keys(MAY) as Level[])]
      .filter((level) => level !== "busy" || folder === "calendar")
      .map((level) => ({ value: level ?? "", label: levelName(level) }));
  return (
    <>
      <SimpleGrid cols={2}>
        {FOLDERS.map(({ folder, label }) => (
          <NativeSelect
            key={folder}
            label={label}
            data={levels(folder)}
            value={permissions[folder] ?? ""}
            onChange={(event) => change({ [folder]: event.currentTarget.value || null })}
          />
        ))}
      </SimpleGrid>
      {permissions.inbox && (
        <InheritingFolders home={OWN} isRoot={({ name }) => name === "INBOX"} />
      )}
      <Checkbox
        label={t("Can see private items")}
        checked={permissions.private_items}
        onChange={(event) => change({ private_items: event.currentTarget.checked })}
      />
      <Radio.Group
        label={t("Invitations go to")}
        description={t(
          "An invitation from an external sender who cannot be verified goes only to you.",
        )}
        value={permissions.meeting_messages}
        onChange={(value) => change({ meeting_messages: value as Permissions["meeting_messages"] })}
      >
        <Stack gap="xs" mt="xs">
          <Radio value="both" label={RECIPIENTS.both} />
          <Radio
            value="delegate_only"
            label={RECIPIENTS.delegate_only}
            description={t(
              "Your copy is filed in Trash, unless another delegate receives invitations together with you. The delegate must be able to edit your calendar.",
            )}
            disabled={!canRespond(permissions)}
          />
          <Radio value="owner_only" label={RECIPIENTS.owner_only} />
        </Stack>
      </Radio.Group>
    </>
  );
}
