import { t } from "../../shared/language";

/** Returns the error of a reversed range. The values are those of date or time fields, and may be empty. */
export function rangeError(first: string, last: string): string | undefined {
  return last !== "" && last < first ? t("The end date is before the start date.") : undefined;
}
