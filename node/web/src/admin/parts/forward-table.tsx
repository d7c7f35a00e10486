// A table of forwards, for the list of all forwards and the address lookup.

import { Alert, Badge, Group } from "@mantine/core";
import { useNavigate } from "@tanstack/react-router";
import type { ReactElement } from "react";

import type { Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Listing } from "../../shared/parts/listing";

type Forward = Schemas["ForwardView"];

function source(forward: Forward): string {
  return {
    user_forwarding: t("Administrator"),
    mail_rule: t("Mail rule"),
    sieve_script: t("Sieve script"),
    administrator_script: t("Administrator’s Sieve script"),
    mail_flow_rule: t("Mail flow rule"),
    offboarding: t("Mail after offboarding"),
    alias: t("Alias"),
    directory: t("Directory"),
  }[forward.source];
}

function Target({ forward }: { forward: Forward }): ReactElement {
  return (
    <Group gap="xs">
      <span className="wrap">{forward.to}</span>
      {forward.external && <Badge color="orange" variant="light" size="sm">{t("external")}</Badge>}
      {forward.deleted && <Badge color="red" variant="light" size="sm">{t("deleted account")}</Badge>}
      {forward.suspended && <Badge color="gray" variant="light" size="sm">{t("suspended")}</Badge>}
    </Group>
  );
}

export function ForwardTable({ forwards }: { forwards: Forward[] }): ReactElement {
  const navigate = useNavigate();
  const open = ({ user, from, source: cause }: Forward): void => {
    if (cause === "alias") {
      void navigate({ to: "/aliases" });
      return;
    }
    const tab = cause === "offboarding" ? "sign-in" : "forwarding";
    void (user ? navigate({ to: "/users/$id", params: { id: user }, search: { tab } }) : navigate({ to: from === "*" ? "/mail-flow-rules" : "/domains" }));
  };
  return (
    <Listing label={t("Forwarding")} rows={forwards} rowKey={(one) => `${one.from} ${one.to} ${one.source} ${one.deleted ? "deleted" : ""}`} onOpen={open}
      columns={[
        { title: t("Mailbox"), cell: (one) => (one.from === "*" ? t("All mailboxes") : one.from) },
        { title: t("Forwards to"), cell: (one) => <Target forward={one} /> },
        { title: t("Set by"), cell: source },
      ]} />
  );
}

export function IncompleteForwards(): ReactElement {
  return <Alert color="orange" variant="light">{t("Forwards may be missing, because a store is unreachable.")}</Alert>;
}
