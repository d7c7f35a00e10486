import { Button, CloseButton, Group, SegmentedControl, Select, Stack, TextInput } from "@mantine/core";

import type { Schemas } from "../api/client";

export type Condition = Schemas["Condition"];

const FIELDS = [
  { value: "from", label: "From" },
  { value: "to", label: "To or Cc" },
  { value: "subject", label: "Subject" },
  { value: "body", label: "Text" },
  { value: "size", label: "Size (KiB)" },
];
const OF_ADMINISTRATORS = [
  { value: "sender", label: "Envelope sender" },
  { value: "recipient", label: "Recipient" },
  { value: "client", label: "Address of the server" },
  { value: "attachment", label: "Attachment" },
  { value: "group", label: "Your people" },
];
/** Fields that are compared in one way only. */
const ONLY: Record<string, string> = { size: "is more than", client: "is in", attachment: "is", group: "are in the group" };
const HINTS: Record<string, string> = { client: "192.0.2.0/24, @partners", group: "sales@example.com" };
const KINDS = [
  { value: "program", label: "a program or script" },
  { value: "macros", label: "an Office file with macros" },
  { value: "encrypted", label: "encrypted" },
  { value: "unchecked", label: "what cannot be looked into" },
  { value: "page", label: "a web page" },
];
const HOW = [
  { value: "contains", label: "contains" },
  { value: "lacks", label: "does not contain" },
  { value: "is", label: "is" },
  { value: "matches", label: "is like (* ?)" },
  { value: "exists", label: "is there" },
  { value: "missing", label: "is missing" },
];

export const NEW_CONDITION: Condition = { field: "from", how: "contains", text: "" };

/** What must hold of a message. */
export function Conditions(props: {
  conditions: Condition[];
  any: boolean;
  onChange: (conditions: Condition[], any: boolean) => void;
  administrator?: boolean;
  readOnly?: boolean;
}) {
  const { conditions, any, onChange } = props;
  const known = props.administrator ? [...FIELDS, ...OF_ADMINISTRATORS] : FIELDS;
  const change = (at: number, next: Partial<Condition>) => onChange(conditions.map((one, index) => (index === at ? { ...one, ...next } : one)), any);
  return (
    <Stack gap="xs">
      {conditions.length > 1 && (
        <SegmentedControl value={any ? "any" : "all"} onChange={(value) => onChange(conditions, value === "any")} readOnly={props.readOnly}
          data={[{ value: "all", label: "All of these hold" }, { value: "any", label: "One of these holds" }]} />
      )}
      {conditions.map((condition, at) => {
        const field = condition.field ?? "";
        const other = known.every((one) => one.value !== field.toLowerCase());
        return (
          <Group key={at} gap="xs" align="flex-end" wrap="wrap">
            <Select aria-label="Field" w={170} data={[...known, { value: "other", label: "Another field" }]} value={other ? "other" : field.toLowerCase()} allowDeselect={false}
              readOnly={props.readOnly} onChange={(value) => change(at, { field: value === "other" ? "X-" : (value ?? ""), how: value === "size" ? "over" : "contains" })} />
            {other && <TextInput aria-label="Name of the field" w={130} value={field} readOnly={props.readOnly} onChange={(e) => change(at, { field: e.currentTarget.value })} />}
            {ONLY[field] ? <span>{ONLY[field]}</span> : (
              <Select aria-label="How" w={160} data={HOW} value={condition.how ?? "contains"} allowDeselect={false} readOnly={props.readOnly}
                onChange={(value) => change(at, { how: (value ?? "contains") as Condition["how"] })} />
            )}
            {field === "attachment" ? (
              <Select aria-label="Kind of file" flex="1 1 10rem" data={KINDS} value={condition.text || null} allowDeselect={false} readOnly={props.readOnly} onChange={(value) => change(at, { text: value ?? "" })} />
            ) : condition.how !== "exists" && condition.how !== "missing" && (
              <TextInput aria-label="Compared with" placeholder={HINTS[field]} flex="1 1 10rem" value={condition.text ?? ""} readOnly={props.readOnly} onChange={(e) => change(at, { text: e.currentTarget.value })} />
            )}
            {!props.readOnly && <CloseButton aria-label="Remove this condition" onClick={() => onChange(conditions.filter((_, index) => index !== at), any)} />}
          </Group>
        );
      })}
      {!props.readOnly && <Group><Button variant="default" size="compact-sm" onClick={() => onChange([...conditions, NEW_CONDITION], any)}>Add a condition</Button></Group>}
    </Stack>
  );
}

/** A condition in words, for lists. */
export function inWords(conditions: Condition[], any: boolean): string {
  const label = (one: Condition) => [...FIELDS, ...OF_ADMINISTRATORS].find((known) => known.value === one.field?.toLowerCase())?.label ?? one.field;
  const how = (one: Condition) => ONLY[one.field ?? ""] ?? HOW.find((known) => known.value === one.how)?.label ?? "contains";
  if (conditions.length === 0) return "every message";
  return conditions.map((one) => `${label(one)} ${how(one)} ${one.text ?? ""}`.trim()).join(any ? " or " : " and ");
}
