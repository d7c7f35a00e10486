// The addresses that an earlier release has given to several accounts, and their remedies.

import { Alert, Button, Group, List, Paper, Stack, Text } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { type ReactElement, type ReactNode, useState } from "react";

import { api, type Schemas, sentence } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Confirm, ProblemAlert } from "../../shared/parts/feedback";
import { RemoveButton } from "../../shared/parts/remove";
import { useChange } from "../../shared/parts/sharing/home";
import { useRights } from "../../shared/session";
import { Losses, type Owner } from "./override";

type Conflict = Schemas["AddressConflictView"];
type Conversion = Schemas["AliasConversion"];

export function AddressConflicts(): ReactNode {
  const list = useQuery({
    queryKey: ["address-conflicts"],
    queryFn: () => api("get", "/address-conflicts"),
  });
  const conflicts = list.data?.items ?? [];
  return conflicts.length > 0 ? (
    <Notice conflicts={conflicts} />
  ) : (
    <ProblemAlert error={list.error} />
  );
}

function Notice({ conflicts }: { conflicts: Conflict[] }): ReactElement {
  const [isOpen, setOpen] = useState(false);
  const readOnly = !useRights().changeAccounts;
  const canConvertAll =
    !readOnly && conflicts.filter((conflict) => conflict.convertible).length > 1;
  return (
    <Alert color="yellow" variant="light" role="note">
      <Group justify="space-between">
        <Text size="sm">{t("Addresses with several owners: {n}", { n: conflicts.length })}</Text>
        <Button variant="default" size="xs" onClick={() => setOpen(true)}>
          {t("Review the addresses")}
        </Button>
      </Group>
      {isOpen && (
        <Editor
          title={t("Addresses with several owners")}
          opened
          onClose={() => setOpen(false)}
          extra={
            canConvertAll && (
              <Convert address={null} label={t("Convert all aliases to forwarding")} />
            )
          }
        >
          <Text size="sm">
            {t(
              "Mail for these addresses is delivered as before. An alias takes the mail from the other owners.",
            )}
          </Text>
          {conflicts.map((conflict) => (
            <Remedies key={conflict.address} conflict={conflict} readOnly={readOnly} />
          ))}
        </Editor>
      )}
    </Alert>
  );
}

function describeOwner({ kind, name }: Owner): string {
  const labels: Partial<Record<string, string>> = {
    user: t("User|account"),
    group: t("Group"),
    alias: t("Alias"),
    contact: t("Contact"),
    resource: t("Room or equipment"),
  };
  return name ? `${labels[kind] ?? kind}: ${name}` : t("An account in another domain");
}

function Remedies({ conflict, readOnly }: { conflict: Conflict; readOnly: boolean }): ReactElement {
  const { address, owners, convertible } = conflict;
  return (
    <Paper withBorder p="sm" role="group" aria-label={address}>
      <Stack gap="xs">
        <Text fw={600} className="wrap">
          {address}
        </Text>
        {owners.map((owner, index) => (
          <Group key={owner.id ?? index} justify="space-between" wrap="nowrap">
            <div className="wrap">
              <Text size="sm">{describeOwner(owner)}</Text>
              {owner.obstacle && (
                <Text size="xs" c="dimmed">
                  {said(sentence(owner.obstacle))}
                </Text>
              )}
            </div>
            {!readOnly && (
              <KeepButton owner={owner} others={owners.filter((other) => other !== owner)} />
            )}
          </Group>
        ))}
        {convertible && !readOnly && (
          <Group>
            <Convert address={address} label={t("Convert the alias to forwarding")} />
          </Group>
        )}
      </Stack>
    </Paper>
  );
}

function KeepButton({ owner, others }: { owner: Owner; others: Owner[] }): ReactNode {
  const { address, id } = owner;
  if (!id || others.some((other) => other.obstacle)) return null;
  return (
    <RemoveButton
      label={t("Make sole owner")}
      what={address}
      title={describeOwner(owner)}
      consequence={<Losses owners={others} />}
      onRemoved={() => undefined}
      remove={() => api("post", "/address-conflicts/resolve", { body: { address, owner: id } })}
    />
  );
}

function describeConversion({ address, to, copy, also_forwarded: others }: Conversion): string {
  const values = { address, to: to.join(", ") };
  const route = copy
    ? t("{address} is forwarded to {to}, and the mailbox keeps a copy.", values)
    : t("{address} is forwarded to {to}, and the mailbox keeps no copy.", values);
  if (others.length === 0) return route;
  return `${route} ${t("From now on, this also applies to {addresses}.", { addresses: others.join(", ") })}`;
}

/** Shows a dry run, and then converts the aliases of one address, or of all for `null`. */
function Convert({ address, label }: { address: string | null; label: string }): ReactElement {
  const run = (dry_run: boolean): Promise<Schemas["AliasConversionList"]> =>
    api("post", "/address-conflicts/convert", { body: { address, dry_run } });
  const preview = useMutation({ mutationFn: () => run(true) });
  const conversion = useChange(() => run(false), preview.reset);
  const begin = (): void => {
    conversion.reset();
    preview.mutate();
  };
  return (
    <>
      <Button variant="default" loading={preview.isPending} onClick={begin}>
        {label}
      </Button>
      <ProblemAlert error={preview.error} />
      <Confirm
        opened={preview.isSuccess}
        title={label}
        action={t("Convert|alias")}
        busy={conversion.isPending}
        error={conversion.error}
        onConfirm={() => conversion.mutate()}
        onClose={preview.reset}
      >
        <List size="sm" className="wrap">
          {preview.data?.items.map((item) => (
            <List.Item key={item.address}>{describeConversion(item)}</List.Item>
          ))}
        </List>
      </Confirm>
    </>
  );
}
