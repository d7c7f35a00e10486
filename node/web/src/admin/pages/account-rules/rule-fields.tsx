// The condition of an account rule, and the values that it sets.

import {
  Button,
  CloseButton,
  Group,
  NumberInput,
  Select,
  SimpleGrid,
  Stack,
  Switch,
  Textarea,
  TextInput,
} from "@mantine/core";
import { type ReactElement, type ReactNode, useState } from "react";

import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { useSaveBlocker } from "../../../shared/parts/form";
import { useDomains } from "../../parts/accounts";
import { domainOption } from "../../parts/domain-name";
import { GroupChoice } from "../../parts/group-choice";
import { SiteSelect } from "../sites/site-select";
import { useTemplates } from "../users/templates";
import {
  type FolderPeriod,
  folderRows,
  type Retention,
  RETENTION_FOLDERS,
  type Rule,
  ruleKinds,
} from "./model";

interface Fields<T> {
  value: T;
  change: (fields: Partial<T>) => void;
}

const DOMAIN_OF_ADDRESS = "address";
const WHOLE_NUMBER = { min: 0, allowDecimal: false, allowNegative: false, hideControls: true };
const NEW_DEVICE_POLICY: Schemas["DevicePolicy"] = {
  pin_required: true,
  pin_min_length: 4,
  allow_simple_pin: true,
  lock_minutes: 0,
  encryption_required: false,
};
const NEW_DISCLAIMER: Schemas["RuleDisclaimer"] = { text: "", html: "", external_only: false };
const NEW_RETENTION: Retention = { junk: null, trash: null, sent: null, all: null, folders: {} };

export function RuleFields({
  value: rule,
  change,
  isScim,
}: Fields<Rule> & { isScim: boolean }): ReactElement {
  return (
    <Stack gap="xs">
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        <TextInput
          label={t("Rule name")}
          value={rule.name ?? ""}
          onChange={(event) => change({ name: event.currentTarget.value })}
        />
        <Select
          label={t("Match by")}
          data={ruleKinds(isScim)}
          value={rule.kind}
          allowDeselect={false}
          onChange={(kind) => change({ kind: kind as Rule["kind"], value: "", group_name: null })}
        />
      </SimpleGrid>
      <ConditionValue value={rule} change={change} />
      <Assignments value={rule} change={change} />
      <Textarea
        label={t("Address patterns")}
        description={t("One per line. Examples: {examples}", {
          examples: "{given}.{surname}, {g}{surname}@example.com",
        })}
        autosize
        minRows={1}
        autoCapitalize="none"
        spellCheck={false}
        value={rule.addresses?.join("\n") ?? ""}
        onChange={(event) =>
          change({
            addresses: event.currentTarget.value ? event.currentTarget.value.split("\n") : [],
          })
        }
      />
      <Optional
        label={t("Set retention periods")}
        value={rule.retention}
        initial={NEW_RETENTION}
        set={(retention) => change({ retention })}
        fields={RetentionFields}
      />
      <Optional
        label={t("Set a device policy")}
        value={rule.device_policy}
        initial={NEW_DEVICE_POLICY}
        set={(policy) => change({ device_policy: policy })}
        fields={DevicePolicyFields}
      />
      <Optional
        label={t("Set a disclaimer")}
        value={rule.disclaimer}
        initial={NEW_DISCLAIMER}
        set={(disclaimer) => change({ disclaimer })}
        fields={DisclaimerFields}
      />
    </Stack>
  );
}

function ConditionValue({ value: rule, change }: Fields<Rule>): ReactNode {
  if (rule.kind === "everyone") return null;
  if (rule.kind === "group") {
    return (
      <GroupChoice
        label={t("Group")}
        most={1}
        groups={rule.value ? [{ id: rule.value, name: rule.group_name ?? "" }] : []}
        set={([group]) => change({ value: group?.id ?? "", group_name: group?.name })}
      />
    );
  }
  const isUnit = rule.kind === "ou";
  return (
    <TextInput
      label={isUnit ? t("Distinguished name") : t("Pattern|site rule")}
      placeholder={isUnit ? "OU=Hamburg,DC=example,DC=com" : "Hamburg*"}
      spellCheck={false}
      value={rule.value ?? ""}
      onChange={(event) => change({ value: event.currentTarget.value })}
    />
  );
}

function Assignments({ value: rule, change }: Fields<Rule>): ReactElement {
  const domains = useDomains().data ?? [];
  // The server refuses the other templates.
  const templates = (useTemplates().data ?? []).filter(
    (one) => one.rights === "none" && one.groups.length === 0 && !one.site,
  );
  const domain = rule.domain_from_address ? DOMAIN_OF_ADDRESS : (rule.domain ?? null);
  return (
    <SimpleGrid cols={{ base: 1, xs: 2 }}>
      <Select
        label={t("Template")}
        placeholder={t("not set by this rule")}
        clearable
        data={templates.map((one) => ({ value: one.id, label: one.name }))}
        nothingFoundMessage={t("There is no template without a role, groups and a site.")}
        value={rule.template ?? null}
        onChange={(template) => change({ template })}
      />
      {(domains.length > 1 || domain) && (
        <Select
          label={t("Mail domain of the users")}
          placeholder={t("not set by this rule")}
          clearable
          value={domain}
          data={[
            ...domains.map(domainOption),
            { value: DOMAIN_OF_ADDRESS, label: t("Domain of the address in the directory") },
          ]}
          onChange={(chosen) =>
            change({
              domain: chosen === DOMAIN_OF_ADDRESS ? null : chosen,
              domain_from_address: chosen === DOMAIN_OF_ADDRESS,
            })
          }
        />
      )}
      <SiteSelect
        placeholder={t("not set by this rule")}
        value={rule.site ?? ""}
        onChange={(site) => change({ site })}
      />
    </SimpleGrid>
  );
}

/** A switch for a value that has several fields. */
function Optional<T extends object>(props: {
  label: string;
  value?: T | null;
  initial: T;
  set: (value: T | null) => void;
  fields: (props: Fields<T>) => ReactElement;
}): ReactElement {
  const { value, set, fields: ValueFields } = props;
  return (
    <>
      <Switch
        label={props.label}
        checked={Boolean(value)}
        onChange={(event) => set(event.currentTarget.checked ? props.initial : null)}
      />
      {value && (
        <Stack gap="xs" ps="lg">
          <ValueFields value={value} change={(fields) => set({ ...value, ...fields })} />
        </Stack>
      )}
    </>
  );
}

function RetentionFields({ value, change }: Fields<Retention>): ReactElement {
  const [typed, setTyped] = useState<FolderPeriod[]>([]);
  const folders = folderRows(value.folders, typed);
  const setFolders = (rows: FolderPeriod[]) => {
    setTyped(rows);
    change({ folders: Object.fromEntries(rows) });
  };
  useSaveBlocker(
    folders.length > Object.keys(value.folders ?? {}).length &&
      t("A rule has two retention periods for the same folder."),
  );
  const setFolder = (index: number, row: FolderPeriod) =>
    setFolders(folders.map((old, at) => (at === index ? row : old)));
  return (
    <>
      <SimpleGrid cols={{ base: 2, sm: 4 }}>
        {RETENTION_FOLDERS.map(([key, label]) => (
          <NumberInput
            key={key}
            {...WHOLE_NUMBER}
            label={label}
            description={t("Days")}
            placeholder={t("default")}
            value={value[key] ?? ""}
            onChange={(days) => change({ [key]: days === "" ? null : Number(days) })}
          />
        ))}
      </SimpleGrid>
      {folders.map(([name, days], index) => (
        <Group key={index} align="flex-end" wrap="nowrap">
          <TextInput
            label={t("Folder")}
            placeholder="Lists/News"
            flex={3}
            value={name}
            onChange={(event) => setFolder(index, [event.currentTarget.value, days])}
          />
          <NumberInput
            {...WHOLE_NUMBER}
            label={t("Days")}
            flex={1}
            value={days}
            onChange={(next) => setFolder(index, [name, Number(next)])}
          />
          <CloseButton
            mb={4}
            aria-label={t("Remove the rule for this folder")}
            onClick={() => setFolders(folders.filter((_, at) => at !== index))}
          />
        </Group>
      ))}
      <Group>
        <Button size="xs" variant="default" onClick={() => setFolders([...folders, ["", 90]])}>
          {t("Add a folder")}
        </Button>
      </Group>
    </>
  );
}

function DevicePolicyFields({ value, change }: Fields<Schemas["DevicePolicy"]>): ReactElement {
  return (
    <>
      <Switch
        label={t("Require a device PIN")}
        checked={value.pin_required}
        onChange={(event) => change({ pin_required: event.currentTarget.checked })}
      />
      {value.pin_required && (
        <>
          <SimpleGrid cols={{ base: 1, xs: 2 }}>
            <NumberInput
              {...WHOLE_NUMBER}
              label={t("Minimum PIN length")}
              value={value.pin_min_length}
              onChange={(length) => change({ pin_min_length: Number(length) })}
            />
            <NumberInput
              {...WHOLE_NUMBER}
              label={t("Lock an idle device after")}
              suffix=" min"
              value={value.lock_minutes}
              onChange={(minutes) => change({ lock_minutes: Number(minutes) })}
            />
          </SimpleGrid>
          <Switch
            label={t("Allow simple PINs")}
            checked={value.allow_simple_pin}
            onChange={(event) => change({ allow_simple_pin: event.currentTarget.checked })}
          />
        </>
      )}
      <Switch
        label={t("Require device encryption")}
        checked={value.encryption_required}
        onChange={(event) => change({ encryption_required: event.currentTarget.checked })}
      />
    </>
  );
}

function DisclaimerFields({ value, change }: Fields<Schemas["RuleDisclaimer"]>): ReactElement {
  return (
    <>
      <Textarea
        label={t("Plain text template")}
        description={t("If both templates are empty, these users get no disclaimer.")}
        autosize
        minRows={2}
        value={value.text}
        onChange={(event) => change({ text: event.currentTarget.value })}
      />
      <Textarea
        label={t("HTML template")}
        description={t("If this field is empty, the HTML is derived from the plain text template.")}
        autosize
        minRows={2}
        spellCheck={false}
        value={value.html}
        onChange={(event) => change({ html: event.currentTarget.value })}
      />
      <Switch
        label={t("Only for external recipients")}
        checked={value.external_only}
        onChange={(event) => change({ external_only: event.currentTarget.checked })}
      />
    </>
  );
}
