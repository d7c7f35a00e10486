import { Checkbox, Group, NativeSelect, SimpleGrid, TextInput } from "@mantine/core";
import { useState } from "react";

import { t } from "../../../shared/language";
import { parseDay } from "../../calendar/time";
import { DateInput } from "../../groupware/date-input";
import type { Account } from "../data/account";
import { ANYWHERE, type Term, termsOf, textOf } from "../search/terms";
import { treeOf } from "../words";
import { Form } from "./dialog";

const FIELDS = ["from", "to", "subject", "after", "before", "larger", "in"];
const TICKS = ["has:attachment", "is:unread", "is:starred"];

/** The terms that the form has a field for, and the rest as words. */
function split(words: string): Record<string, string> {
  const values: Record<string, string> = {};
  const rest: Term[] = [];
  for (const term of termsOf(words)) {
    const name = TICKS.find((tick) => tick === textOf([term])) ?? FIELDS.find((field) => field === term.field);
    const fitsField = (name !== "after" && name !== "before") || parseDay(term.value);
    if (name && fitsField && !term.not && !(name in values)) values[name] = term.value;
    else rest.push(term);
  }
  return { ...values, words: textOf(rest) };
}

export default function SearchForm({ account, words, search }: { account: Account; words: string; search: (words: string) => void }) {
  const [values, setValues] = useState(() => split(words));
  const input = (name: string) => ({ value: values[name] ?? "", onChange: (event: { currentTarget: { value: string } }) => setValues({ ...values, [name]: event.currentTarget.value }) });
  const date = (name: string, label: string) => <DateInput label={label} value={values[name] ?? ""} onChange={(value) => setValues({ ...values, [name]: value })} />;
  const tick = (name: string, label: string) => <Checkbox label={label} checked={!!values[name]} onChange={() => setValues({ ...values, [name]: values[name] ? "" : "yes" })} />;
  const folders = new Map([["", t("All but Trash and Junk")], [ANYWHERE, t("With Trash and Junk")], ...treeOf(account).map(({ folder, path }) => [folder.role ?? folder.name, path] as const)]);
  const run = () => {
    const fields = FIELDS.filter((field) => values[field]?.trim()).map((field) => ({ field, value: values[field].trim() }));
    search([values.words.trim(), textOf(fields), ...TICKS.filter((name) => values[name])].filter(Boolean).join(" "));
  };
  return (
    <Form title={t("Advanced search")} action={t("Search")} size="lg" run={run}>
      <TextInput label={t("Words")} dir="auto" data-autofocus {...input("words")} />
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        <TextInput label={t("From|sender")} dir="auto" {...input("from")} />
        <TextInput label={t("To|recipient")} dir="auto" {...input("to")} />
        <TextInput label={t("Subject")} dir="auto" {...input("subject")} />
        <NativeSelect label={t("Folder")} data={[...folders].map(([value, label]) => ({ value, label }))} {...input("in")} />
        {date("after", t("Since"))}
        {date("before", t("Before"))}
        <TextInput label={t("Larger than")} placeholder="5MB" {...input("larger")} />
      </SimpleGrid>
      <Group>{tick("has:attachment", t("With attachment"))}{tick("is:unread", t("Unread"))}{tick("is:starred", t("Starred"))}</Group>
    </Form>
  );
}
