// The tables of an access review: what gives access or sends mail elsewhere, and the recent sign-ins.

import { Alert, Badge, Stack, Text, Title } from "@mantine/core";
import type { ReactElement } from "react";

import type { Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { type Choice, Listing } from "../../../shared/parts/listing";

export type Entry = Schemas["AccessEntry"];
export type Procedure = "secure" | "offboard";

/** The name of each type of entry, and what a procedure does with it. */
function kinds(procedure: Procedure): Record<Entry["kind"], [name: string, action: string]> {
  return {
    app_password: [t("App password"), t("Revoke")],
    api_token: [t("API token"), t("Revoke")],
    passkey: [t("Passkey"), t("Remove")],
    authenticator_app: [t("Authenticator app"), t("Remove")],
    certificate: [t("Client certificate"), t("Remove")],
    mobile_device: [t("Mobile device"), procedure === "secure" ? t("Block") : t("Wipe the account, or block")],
    delegate: [t("Delegate"), t("Remove")],
    share: [t("Shared folder"), t("Revoke")],
    published_calendar: [t("Published calendar"), t("Stop publishing")],
    mail_rule: [t("Mail rule"), t("Disable")],
    sieve_script: [t("Sieve script"), t("Deactivate")],
    forwarding: [t("Forwarding"), t("Remove")],
    forwarding_alias: [t("Forwarding alias"), t("Remove")],
    directory_forward: [t("Forwarding in the directory"), t("Disable")],
    automatic_reply: [t("Out-of-office reply"), t("Disable")],
    blocked_senders: [t("Blocked senders"), t("Remove")],
    allowed_senders: [t("Allowed senders"), t("Remove")],
    signature: [t("Signature"), t("Remove")],
    reply_to: [t("Reply-To address"), t("Remove")],
    automatic_bcc: [t("Automatic Bcc"), t("Remove")],
    scheduled_message: [t("Scheduled message"), t("Do not send")],
    queued_mail: [t("Queued messages"), t("Delete")],
    held_message: [t("Held message"), t("Delete")],
    administrative_rights: [t("Administrative rights"), t("Remove")],
    group: [t("Group membership"), t("Remove")],
    other_mailbox: [t("Access to another mailbox"), t("Revoke")],
    future_meetings: [t("Future meetings"), t("Send cancellations")],
  };
}

function details(entry: Entry): string {
  const name = entry.kind === "share" && !entry.name ? t("All folders") : entry.name;
  return [name, entry.count?.toString(), entry.addresses.join(", ")].filter(Boolean).join(" → ");
}

export function describeEntry(entry: Entry, procedure: Procedure): string {
  return [kinds(procedure)[entry.kind][0], details(entry)].filter(Boolean).join(": ");
}

function dates(entry: Entry): string {
  const created = entry.created && t("created {time}", { time: when(entry.created) });
  const used = entry.last_used && t("last used {time}", { time: when(entry.last_used) });
  return [created, used, entry.last_address].filter(Boolean).join(", ");
}

function EntryCell({ entry, procedure }: { entry: Entry; procedure: Procedure }): ReactElement {
  return (
    <div className="wrap">
      {describeEntry(entry, procedure)} {entry.external && <Badge color="orange" variant="light" size="sm">{t("external")}</Badge>}
      <Text size="xs" c="dimmed">{dates(entry)}</Text>
    </div>
  );
}

export function EntryTable(props: { entries: Entry[]; procedure: Procedure; label: string; choice?: Choice<Entry> }): ReactElement {
  const { entries, procedure, label, choice } = props;
  return (
    <Listing label={label} rows={entries} rowKey={(entry) => entry.id} choice={choice}
      columns={[
        { title: t("Entry"), cell: (entry) => <EntryCell entry={entry} procedure={procedure} /> },
        { title: t("Action"), cell: (entry) => kinds(procedure)[entry.kind][1] },
      ]} />
  );
}

export function Unchecked({ parts }: { parts: Schemas["UncheckedPart"][] }): ReactElement {
  const texts = {
    mailbox: t("The mailbox is unreachable, so its rules, sender settings and meetings were not checked."),
    queue: t("A part of the queue is unreachable, so queued and scheduled messages may be missing."),
  };
  return <>{parts.map((part) => <Alert key={part} color="orange" variant="light">{texts[part]}</Alert>)}</>;
}

export function SignIns({ review }: { review: Schemas["AccessReview"] }): ReactElement {
  return (
    <Stack gap="xs">
      <Title order={3} size="h5">{t("Recent sign-ins")}</Title>
      {review.sign_ins.length === 0 ? <Text size="sm">{t("The logs contain no sign-in of this user.")}</Text> : (
        <Listing label={t("Recent sign-ins")} rows={review.sign_ins} rowKey={(one) => `${one.address} ${one.service} ${one.mechanism}`}
          columns={[
            { title: t("IP address"), cell: (one) => one.address },
            { title: t("Service"), cell: (one) => `${one.service} (${one.mechanism})` },
            { title: t("Sign-ins"), cell: (one) => one.count },
            { title: t("First sign-in"), cell: (one) => when(one.first) },
            { title: t("Last sign-in"), cell: (one) => when(one.last) },
          ]} />
      )}
      {review.silent.length > 0 && <Text size="sm" c="dimmed">{t("The logs of {nodes} could not be read.", { nodes: review.silent.join(", ") })}</Text>}
    </Stack>
  );
}
