import { SimpleGrid, Textarea, TextInput } from "@mantine/core";

import type { Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { fieldError } from "../../shared/parts/feedback";

type Person = Schemas["PersonView"];

export const newPerson: Required<Person> = {
  given_name: "", surname: "", title: "", department: "", company: "", office: "", phone: "", mobile: "", fax: "", home_phone: "", postal_address: "",
};

const FIELDS: [keyof Person, string][] = [
  ["given_name", t("First name")],
  ["surname", t("Last name")],
  ["title", t("Job title")],
  ["department", t("Department")],
  ["company", t("Company")],
  ["office", t("Office")],
  ["phone", t("Phone")],
  ["mobile", t("Mobile phone")],
  ["fax", t("Fax")],
  ["home_phone", t("Home phone")],
];

/** What the address book shows of a person. */
export function PersonFields(props: { person: Person; set: (person: Person) => void; readOnly: boolean; error: unknown }) {
  const { person, set, readOnly, error } = props;
  return (
    <>
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        {FIELDS.map(([field, label]) => (
          <TextInput key={field} label={label} value={person[field] ?? ""} readOnly={readOnly} error={fieldError(error, field)}
            onChange={(e) => set({ ...person, [field]: e.currentTarget.value })} />
        ))}
      </SimpleGrid>
      <Textarea label={t("Postal address")} value={person.postal_address ?? ""} readOnly={readOnly} autosize minRows={2}
        error={fieldError(error, "postal_address")} onChange={(e) => set({ ...person, postal_address: e.currentTarget.value })} />
    </>
  );
}
