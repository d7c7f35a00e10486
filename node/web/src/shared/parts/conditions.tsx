import { Button, CloseButton, Group, SegmentedControl, Select, Stack, TextInput } from "@mantine/core";

import type { Schemas } from "../api/client";
import { t } from "../language";

export type Condition = Schemas["UserRuleCondition"];

const FIELDS = [
  { value: "from", label: t("From") },
  { value: "to", label: t("To or Cc") },
  { value: "subject", label: t("Subject") },
  { value: "body", label: t("Text") },
  { value: "size", label: t("Size (KiB)") },
];
const OF_ADMINISTRATORS = [
  { value: "sender", label: t("Envelope sender") },
  { value: "recipient", label: t("Recipient") },
  { value: "client", label: t("Sending server’s IP address") },
  { value: "attachment", label: t("Attachment") },
  { value: "attachment-name", label: t("Attachment file name") },
  { value: "attachment-type", label: t("Attachment MIME type") },
  { value: "group", label: t("Local recipients") },
];
const administratorFields = (groupOfSender?: boolean) => [...FIELDS, ...OF_ADMINISTRATORS].map((one) => (groupOfSender && one.value === "group" ? { ...one, label: t("Local senders") } : one));
/** Fields that are compared in one way only. */
const ONLY: Record<string, string> = { size: t("is more than"), client: t("is in"), attachment: t("is"), group: t("are in the group") };
const HINTS: Record<string, string> = { client: "192.0.2.0/24, @partners", group: "sales@example.com", "attachment-name": "*.mp3", "attachment-type": "video/*" };
const KINDS = [
  { value: "program", label: t("an executable or script") },
  { value: "macros", label: t("an Office file with macros") },
  { value: "encrypted", label: t("encrypted") },
  { value: "unchecked", label: t("impossible to scan") },
  { value: "page", label: t("an HTML file") },
];
const HOW = [
  { value: "contains", label: t("contains") },
  { value: "lacks", label: t("does not contain") },
  { value: "is", label: t("is") },
  { value: "matches", label: t("matches (* ?)") },
  { value: "exists", label: t("exists") },
  { value: "missing", label: t("is missing") },
];
const ADMINISTRATOR_HOW = [...HOW, { value: "regex", label: t("matches regex") }];

export const NEW_CONDITION: Condition = { field: "from", how: "contains", text: "" };

/** What must hold of a message. */
export function Conditions(props: {
  conditions: Condition[];
  any: boolean;
  onChange: (conditions: Condition[], any: boolean) => void;
  administrator?: boolean;
  /** The group condition tests the sender instead of the recipients. */
  groupOfSender?: boolean;
  readOnly?: boolean;
}) {
  const { conditions, any, onChange } = props;
  const known = props.administrator ? administratorFields(props.groupOfSender) : FIELDS;
  const change = (at: number, next: Partial<Condition>) => onChange(conditions.map((one, index) => (index === at ? { ...one, ...next } : one)), any);
  return (
    <Stack gap="xs">
      {conditions.length > 1 && (
        <SegmentedControl value={any ? "any" : "all"} onChange={(value) => onChange(conditions, value === "any")} readOnly={props.readOnly}
          data={[{ value: "all", label: t("Match all conditions") }, { value: "any", label: t("Match any condition") }]} />
      )}
      {conditions.map((condition, at) => {
        const field = condition.field ?? "";
        const other = known.every((one) => one.value !== field.toLowerCase());
        return (
          <Group key={at} gap="xs" align="flex-end" wrap="wrap">
            <Select aria-label={t("Field")} w={170} data={[...known, { value: "other", label: t("Other header") }]} value={other ? "other" : field.toLowerCase()} allowDeselect={false}
              readOnly={props.readOnly} onChange={(value) => change(at, { field: value === "other" ? "X-" : (value ?? ""), how: value === "size" ? "over" : value?.startsWith("attachment-") ? "matches" : "contains" })} />
            {other && <TextInput aria-label={t("Header name")} w={130} value={field} readOnly={props.readOnly} onChange={(e) => change(at, { field: e.currentTarget.value })} />}
            {ONLY[field] ? <span>{ONLY[field]}</span> : (
              <Select aria-label={t("Operator")} w={160} data={props.administrator ? ADMINISTRATOR_HOW : HOW} value={condition.how ?? "contains"} allowDeselect={false} readOnly={props.readOnly}
                onChange={(value) => change(at, { how: (value ?? "contains") as Condition["how"] })} />
            )}
            {field === "attachment" ? (
              <Select aria-label={t("File type")} flex="1 1 10rem" data={KINDS} value={condition.text || null} allowDeselect={false} readOnly={props.readOnly} onChange={(value) => change(at, { text: value ?? "" })} />
            ) : condition.how !== "exists" && condition.how !== "missing" && (
              <TextInput aria-label={t("Value")} placeholder={HINTS[field]} flex="1 1 10rem" value={condition.text ?? ""} readOnly={props.readOnly} onChange={(e) => change(at, { text: e.currentTarget.value })} />
            )}
            {!props.readOnly && <CloseButton aria-label={t("Remove this condition")} onClick={() => onChange(conditions.filter((_, index) => index !== at), any)} />}
          </Group>
        );
      })}
      {!props.readOnly && <Group><Button variant="default" size="compact-sm" onClick={() => onChange([...conditions, NEW_CONDITION], any)}>{t("Add a condition")}</Button></Group>}
    </Stack>
  );
}

/** A condition in words, for lists. */
export function inWords(conditions: Condition[], any: boolean, groupOfSender?: boolean): string {
  const label = (one: Condition) => administratorFields(groupOfSender).find((known) => known.value === one.field?.toLowerCase())?.label ?? one.field;
  const how = (one: Condition) => ONLY[one.field ?? ""] ?? ADMINISTRATOR_HOW.find((known) => known.value === one.how)?.label ?? t("contains");
  if (conditions.length === 0) return t("every message");
  return conditions.map((one) => `${label(one)} ${how(one)} ${one.text ?? ""}`.trim()).join(` ${any ? t("or") : t("and")} `);
}
