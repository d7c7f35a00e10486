// Parses the text of the search box into terms, and writes terms back as text.

export interface Term {
  /** An operator such as `from`. It is empty for plain words and for groups. */
  field: string;
  value: string;
  not?: boolean;
  /** The value was quoted. */
  phrase?: boolean;
  group?: { operator: "AND" | "OR"; terms: Term[] };
  /** The value is a misplaced `OR`, `AND`, `NOT` or closing bracket. */
  isStray?: boolean;
}

export const ANYWHERE = "anywhere";

/** The names that Gmail and Outlook use for our operators. */
const ALIASES = new Map(Object.entries({
  filename: "file", attachment: "file", attachments: "file", folder: "in", category: "label", older: "before", newer: "after", since: "after",
  date: "received", sent: "received", hasattachments: "hasattachment", isread: "read", isflagged: "flagged",
}));
const FIELDS = new Set([
  "from", "to", "cc", "bcc", "participants", "subject", "body", "file", "list", "in", "label", "has", "is", "hasattachment", "read", "flagged",
  "before", "after", "received", "older_than", "newer_than", "larger", "smaller", "size",
]);

/** A minus sign, an operator (but not the scheme of a URL), and then a bracket, a phrase or a word. */
const TOKEN = /(-?)(?:([a-z_]+):(?!\/\/))?(?:([(){}])|["“„]([^"“”]*)["”“]?|([^\s(){}]*))/gi;

/** A longer search is not understood. The limit bounds the recursion of the parser. */
const MAX_TOKENS = 200;

interface Token extends Term { syntax?: string }

function tokenize(text: string): Token[] {
  const fieldOf = (name: string) => ALIASES.get(name.toLowerCase()) ?? name.toLowerCase();
  // Outlook allows a space after the colon. Quoted phrases are matched first, so that they stay unchanged.
  const joined = text.replace(/["“„][^"“”]*["”“]?|\b([a-z_]+):\s+/gi, (whole, name?: string) => (name && FIELDS.has(fieldOf(name)) ? whole.trimEnd() : whole));
  return [...joined.matchAll(TOKEN)].flatMap(([, minus, name = "", bracket, quoted, word]): Token[] => {
    const token = { field: fieldOf(name), value: bracket ?? quoted ?? word, not: minus !== "", phrase: quoted !== undefined };
    if (bracket || (!name && /^(OR|AND|NOT)$/.test(word ?? ""))) return [{ ...token, syntax: token.value }];
    // "Re:" is a word, not an unknown operator.
    if (name && token.value === "" && !FIELDS.has(token.field)) return [{ ...token, field: "", value: name }];
    // The index contains no punctuation or symbols, such as the "&" of "Smith & Sons".
    return name || /[\p{L}\p{N}]/u.test(token.value) ? [token] : [];
  });
}

const isClosing = (token: Token | undefined): boolean => token?.syntax === ")" || token?.syntax === "}";
const startsTerm = (token: Token | undefined): boolean => !!token && !isClosing(token) && token.syntax !== "OR" && token.syntax !== "AND";
const grouped = (operator: "AND" | "OR", terms: Term[]): Term => (terms.length === 1 ? terms[0] : { field: "", value: "", group: { operator, terms } });

/** Consumes one term. `field` is the operator in front of the enclosing brackets, as in `from:(anna OR bob)`. */
function parseTerm(tokens: Token[], field: string): Term {
  const { syntax, ...token } = tokens.shift()!;
  const negated = (term: Term, not?: boolean): Term => ({ ...term, not: !!term.not !== !!not });
  if (syntax === "NOT" && startsTerm(tokens[0])) return negated(parseTerm(tokens, field), true);
  if (syntax !== "(" && syntax !== "{") return syntax ? { field: "", value: syntax, isStray: true } : { ...token, field: token.field || field };
  const terms = parseSequence(tokens, token.field || field, true);
  tokens.shift();
  return negated(grouped(syntax === "{" ? "OR" : "AND", terms), token.not);
}

/** As in Gmail, `OR` binds more tightly than the space between terms. A missing closing bracket is assumed at the end. */
function parseSequence(tokens: Token[], field: string, isNested: boolean): Term[] {
  const terms: Term[] = [];
  while (tokens.length > 0 && !(isNested && isClosing(tokens[0]))) {
    if (tokens[0].syntax === "AND" && terms.length > 0 && startsTerm(tokens[1])) tokens.shift();
    const alternatives = [parseTerm(tokens, field)];
    while (tokens[0]?.syntax === "OR" && startsTerm(tokens[1])) {
      tokens.shift();
      alternatives.push(parseTerm(tokens, field));
    }
    terms.push(grouped("OR", alternatives));
  }
  return terms;
}

/** A message must match all of the returned terms. */
export function termsOf(text: string): Term[] {
  const tokens = tokenize(text);
  return tokens.length > MAX_TOKENS ? [{ field: "", value: `${text.slice(0, 40)}…`, isStray: true }] : parseSequence(tokens, "", false);
}

export function textOf(terms: Term[], separator = " "): string {
  const write = ({ field, value, phrase, group, isStray }: Term) => {
    if (group) return `(${textOf(group.terms, group.operator === "OR" ? " OR " : " ")})`;
    return `${field && `${field}:`}${phrase || (!isStray && /[\s(){}]/.test(value)) ? `"${value.replaceAll('"', "")}"` : value}`;
  };
  return terms.map((term) => (term.not ? "-" : "") + write(term)).join(separator);
}
