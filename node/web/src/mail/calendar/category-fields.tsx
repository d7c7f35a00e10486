// Shows and edits the categories of an event.
import type { ReactElement } from "react";

import { t } from "../../shared/language";
import { Finder } from "../groupware/finder";
import { queries } from "../queries";
import { Tool } from "../shell/icon";
import {
  categoriesOf,
  categoryColour,
  distinctCategories,
  parseCategories,
  suggestCategories,
} from "./categories";
import { type CalendarEvent, EVENT } from "./events";

const MAX_SUGGESTIONS = 12;

interface ListProps {
  names: string[];
  onRemove?: (name: string) => void;
}

export function CategoryList({ names, onRemove }: ListProps): ReactElement {
  return (
    <ul className="gw-list cal-categories" aria-label={t("Categories")}>
      {names.map((name) => (
        <li key={name} data-category={categoryColour(name)}>
          <bdi>{name}</bdi>
          {onRemove && (
            <Tool
              icon="close"
              label={t("Remove {name}", { name })}
              onClick={() => onRemove(name)}
            />
          )}
        </li>
      ))}
    </ul>
  );
}

/** Returns the categories of the account's events in the periods that were viewed recently. */
function categoriesInUse(accountId: string): string[] {
  const lists = queries.getQueriesData<CalendarEvent[]>({ queryKey: [EVENT, "list"] });
  const events = lists.flatMap(([, list]) => list ?? []);
  const names = events.filter((event) => event.accountId === accountId).flatMap(categoriesOf);
  return [...new Set(names)].sort();
}

interface EditorProps {
  accountId: string;
  names: string[];
  onChange: (names: string[]) => void;
}

export function CategoryEditor({ accountId, names, onChange }: EditorProps): ReactElement {
  const inUse = categoriesInUse(accountId);
  const find = async (text: string) =>
    suggestCategories(text, inUse, names)
      .slice(0, MAX_SUGGESTIONS)
      .map((name) => ({ key: name, name, value: name }));
  const remove = (name: string) => onChange(names.filter((other) => other !== name));
  return (
    <div>
      <Finder
        label={t("Add a category")}
        queryKey={["categories", inUse, names]}
        find={find}
        offersAll
        literal={parseCategories}
        hint={t("Enter a name, or choose one from the list.")}
        onChoose={(added) => onChange(distinctCategories([...names, ...added]))}
      />
      {names.length > 0 && <CategoryList names={names} onRemove={remove} />}
    </div>
  );
}
