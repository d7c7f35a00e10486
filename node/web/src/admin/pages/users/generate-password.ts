import { passwordProblem } from "../../../shared/parts/password";

/** Letters and digits that cannot be mistaken for each other. */
const ALPHABET = "abcdefghijkmnpqrstuvwxyzABCDEFGHJKLMNPQRSTUVWXYZ23456789";
const GROUP_LENGTH = 5;
const MIN_GROUPS = 4;

function randomGroup(): string {
  return Array.from(crypto.getRandomValues(new Uint32Array(GROUP_LENGTH)), (value) => ALPHABET[value % ALPHABET.length]).join("");
}

/** Returns a password such as `k7PqW-3mZtx-Hd9ae-Vn2Rc`. It has all four character classes, so it satisfies every complexity setting. */
export function generatePassword(minLength: number, username: string): string {
  const groups = Math.max(MIN_GROUPS, Math.ceil((minLength + 1) / (GROUP_LENGTH + 1)));
  for (;;) {
    const password = Array.from({ length: groups }, randomGroup).join("-");
    if ([/[a-z]/, /[A-Z]/, /\d/].every((kind) => kind.test(password)) && !passwordProblem(password, username)) return password;
  }
}
